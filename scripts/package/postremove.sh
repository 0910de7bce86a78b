#!/bin/sh
set -e
has_our_group() { [ "$(stat -c %G /etc/etcdops 2>/dev/null)" = etcdops ]; }
case $1 in
purge)
	for file in /etc/etcdops/proxy.yaml /etc/default/etcdops; do
		rm -f "$file" "$file.dpkg-new"
	done
	if has_our_group; then # otherwise the directory isn't ours
		rm -rf /etc/etcdops && echo "etcdops: deleted /etc/etcdops, with any certificates and keys in it"
	fi
	;;
0) rmdir /etc/etcdops 2>/dev/null || true ;; # rpm, which keeps changed settings
*) exit 0 ;;
esac

# may_have_member_data opens no file, because the service's user controls the directory. Its arguments are
# expressions of find(1) that come first.
may_have_member_data() {
	[ -e /var/lib/etcdops ] || [ -L /var/lib/etcdops ] || return
	found=$(find /var/lib/etcdops/ "$@" \( -name '*.wal' -o -name db -o -name promotion.journal \) -print) || return 0
	[ -n "$found" ]
}

rest= # the directories that are kept
if ! may_have_member_data; then
	rm -rf /var/lib/etcdops || true # may be a mount point
elif ! may_have_member_data -regextype posix-extended -regex '.*/member\.[0-9a-f]{16}' -prune -o; then # as a demotion names it
	rest=" /var/lib/etcdops"
	cat <<-'MESSAGE'
		etcdops: /var/lib/etcdops still has the data of a member that has left its cluster.
		If you no longer need it, run:
	MESSAGE
else
	rest=" /var/lib/etcdops"
	cat <<-'MESSAGE'
		etcdops: the data of an etcd member is still in /var/lib/etcdops.
		If this machine won't be a member again, run on another machine of the cluster:
		  etcdctl member list
		  etcdctl member remove ID
		and here:
	MESSAGE
fi
if has_our_group; then
	[ -n "$rest" ] || echo "etcdops: your files in /etc/etcdops are kept. If you no longer need them, run:"
	rest="$rest /etc/etcdops"
fi
[ -z "$rest" ] || echo "  rm -r$rest"

# Only the user from sysusers.conf is ours. It stays as long as its files do: a new user might get its ID.
getent passwd etcdops | grep -q ':etcdops proxy or member:' || exit 0
if [ -z "$rest" ]; then
	userdel etcdops || true
else
	echo "  userdel etcdops"
fi
