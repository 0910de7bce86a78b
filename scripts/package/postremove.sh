#!/bin/sh
set -e
case $1 in
purge) [ "$(stat -c %G /etc/etcdops 2>/dev/null)" != etcdops ] || rm -rf /etc/etcdops ;; # otherwise it isn't ours
0) rmdir /etc/etcdops 2>/dev/null || true ;; # rpm, which keeps changed settings
*) exit 0 ;;
esac
[ -d /var/lib/etcdops ] || exit 0
# The service's user controls this directory, so root opens no file there.
if kept=$(find /var/lib/etcdops/ -name '*.wal' -o -name db -o -name promotion.journal) && [ -z "$kept" ]; then
	rm -rf /var/lib/etcdops || true # may be a mount point
	[ "$1" = 0 ] || userdel etcdops || true
	exit 0
fi
cat <<'MESSAGE'
etcdops: the data of an etcd member is still in /var/lib/etcdops. If this machine won't be a member again,
run on another machine of the cluster:
  etcdctl member list
  etcdctl member remove ID
and here:
  rm -r /var/lib/etcdops
MESSAGE
