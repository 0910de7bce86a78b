# golangci-lint v2. Run it by scripts/lint, which pins the version.
version: "2"

run:
  timeout: 10m

linters:
  default: none
  enable:
    - bodyclose
    - errcheck
    - errname
    - errorlint
    - forbidigo
    - govet
    - ineffassign
    - misspell
    - noctx
    - revive
    - sloglint
    - staticcheck
    - unconvert
    - unparam
    - unused
    - usetesting

  settings:
    errcheck:
      exclude-functions:
        # Messages to the operator: nothing can be done if stderr is broken.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln

    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^os\.Exit$
          msg: "only main.go ends the process; return an error"
        - pattern: ^fmt\.Print(f|ln)?$
          msg: "stdout is data; write to env.Stdout"
        - pattern: ^http\.(Server|Transport|Client|Serve|ListenAndServe|DefaultTransport|DefaultClient)$
          msg: "the relays work on raw connections"
        - pattern: ^httputil\.(NewSingleHost)?ReverseProxy$
          msg: "we relay requests ourselves"
        - pattern: ^slog\.Logger\.With(Group)?$
          msg: "a derived logger would bypass the agent's limit on repeated warnings"
        - pattern: ^context\.(Background|TODO)$
          msg: "a context comes from main"
        - pattern: ^os\.(Create|CreateTemp|WriteFile|OpenFile|OpenRoot|CopyFS|Rename|Remove|RemoveAll|Mkdir|MkdirAll|MkdirTemp|Chmod|Chown|Lchown|Chtimes|Link|Symlink|Truncate|File\.Chmod|File\.Chown)$
          msg: &files "discover/datadir creates, changes and deletes files"
        - pattern: ^(unix|syscall)\.(Creat|F?[Cc]hmod|F?[Cc]hown|Lchown|Link|Mkdir|Mkfifo|Mknod|Open|Rename|Rmdir|Symlink|Truncate|Unlink)(at2?)?$
          msg: *files
        - pattern: ^(transport\.SelfCert|fileutil\.(TouchDirAll|CreateDirAll|LockFile|TryLockFile|Purge.*))$ # of etcd
          msg: *files

    govet:
      settings:
        printf:
          # vet finds other wrappers of fmt.Sprintf itself, but not function fields, or the
          # methods of an interface that another package implements.
          funcs: [Logf, Sayf]

    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: error-strings
        - name: error-naming
        - name: context-as-argument
        - name: indent-error-flow
        - name: receiver-naming
        - name: unreachable-code
        - name: var-naming

    misspell:
      ignore-rules:
        - strat # what nearest.go is tested with

    staticcheck:
      checks:
        - all
        - -ST1000 # revive's exported and package-comments look at comments
        - -ST1003
        - -ST1016
        - -ST1020
        - -ST1021
        - -ST1022
        - -QF1008 # naming the embedded field says whose method it is

    sloglint:
      no-mixed-args: true
      kv-only: true
      static-msg: true
      key-naming-case: snake
      no-global: all

  exclusions:
    generated: strict
    rules:
      # A deferred Close has nobody left to tell.
      - linters: [errcheck]
        source: "^\\s*defer "
      # The relay reads answers off raw connections: what ends is the connection.
      - path: proxy/h1/
        linters: [bodyclose]
      - path-except: ^proxy/h[12]/
        linters: [forbidigo]
        text: the relays work on raw connections
      # procfs recommends netlink, but the tables in /proc need no other library and no netlink socket.
      - linters: [staticcheck]
        text: 'SA1019: .*NetTCP6? is deprecated'
      # Their only job.
      - path: ^discover/datadir/
        linters: [forbidigo]
        text: discover/datadir creates
      # A recovery runs as the owner of the data, and follows its links as etcd does.
      - path: ^promote/recovery/
        linters: [forbidigo]
        text: discover/datadir creates
      - path: ^main\.go$
        linters: [forbidigo]
      # Tests and their programs print, exit, compare errors exactly and leave
      # files to the end of the process.
      - path: (_test\.go$|^scripts/)
        linters: [bodyclose, errcheck, errorlint, forbidigo, noctx, sloglint, unparam]
      - path: _test\.go$
        linters: [revive]
        text: "error-strings"

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable:
    - gci
    - gofumpt
  settings:
    gci:
      sections: [standard, default, prefix(etcdops)]
      custom-order: true
    gofumpt:
      module-path: etcdops # else it takes our packages for the standard library's
