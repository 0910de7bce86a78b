#!/bin/sh
set -e
# A directory that is already there keeps its owner and mode: the proxy of another user may need them.
[ ! -e /etc/etcdops ] || exit 0
mkdir -m 750 /etc/etcdops
: >/etc/etcdops/.new # for postinstall.sh, which creates the group
