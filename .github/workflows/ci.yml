name: ci

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 5 * * 1" # weekly, because vulnerabilities are also found in code that hasn't changed
  workflow_dispatch:

permissions:
  contents: read

jobs:
  checks:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        go: [1.26.x, 1.27.x] # the newest patch releases of the Go in go.mod, and of the one that builds releases
    steps:
      - uses: actions/checkout@v5 # one commit is enough: only scripts/verify builds earlier releases
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ matrix.go }}
          check-latest: true
          cache: false # root doesn't use the caches of the runner's user
      # sudo would replace PATH with one that doesn't have this Go.
      - run: sudo env "PATH=$PATH" CI=true .ci/run </dev/null

  govulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x # builds the releases
          check-latest: true
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...
