#!/bin/sh
set -e
systemd-sysusers etcdops.conf
if [ -e /etc/etcdops/.new ]; then # the service's user must be able to read certificates and keys there
	chgrp etcdops /etc/etcdops
	rm /etc/etcdops/.new
elif ! runuser -u etcdops -- test -x /etc/etcdops 2>/dev/null; then
	echo "etcdops: /etc/etcdops is unchanged, but the packaged service needs: chgrp etcdops /etc/etcdops; chmod g+rx /etc/etcdops"
fi

# create_settings copies a template, unless the file or a link already exists. The file appears complete or not at all.
# Another user may own the directory, so none of these commands follows a link in it.
create_settings() { # TEMPLATE FILE
	if [ -e "$2" ] || [ -L "$2" ]; then return; fi
	rm -f "$2.dpkg-new"
	(umask 022 && dd if="$1" of="$2.dpkg-new" conv=excl,fsync status=none)
	mv -T "$2.dpkg-new" "$2"
}

# Only the first installation of the deb creates the settings, so a file that was deleted stays deleted.
if [ "$1" = configure ] && [ -z "${2:-}" ]; then
	create_settings /usr/share/etcdops/proxy.yaml /etc/etcdops/proxy.yaml
	create_settings /usr/share/etcdops/environment /etc/default/etcdops
fi

# is_listening succeeds if a program listens at a TCP port, given in hex. In these tables, 0A is that state.
is_listening() { grep -Eqs "^ *[0-9]+: [0-9A-F]+:$1 [0-9A-F:]+ 0A " /proc/net/tcp /proc/net/tcp6; }

say_what_is_next() {
	if is_listening 094C; then # 2380
		echo "etcdops: this machine runs an etcd member. To see its cluster, run: sudo etcdops members"
	elif is_listening 094B; then # 2379
		echo "etcdops: port 2379 is in use. If this machine runs an etcd member, run: sudo etcdops members"
	else
		echo "etcdops: edit /etc/etcdops/proxy.yaml, then run: systemctl enable --now etcdops"
		return
	fi
	echo "etcdops: that needs no service. For a proxy beside the member, get safe settings from: sudo etcdops proxy discover"
}

# In a first installation, dpkg passes no previous version, and rpm passes the number of versions.
case $1:${2:-} in
configure: | 1:)
	systemctl --quiet is-active etcdops 2>/dev/null || # somebody's own unit may have the same name
		say_what_is_next
	;;
esac
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload

# runs_member also succeeds for a unit of the same name with another data directory. Then etcd is the child
# of the main process or, after a promotion by 0.1.0, the main process itself.
runs_member() {
	[ -e /var/lib/etcdops/member ] || [ -e /var/lib/etcdops/etcdops/promotion.journal ] && return
	pid=$(systemctl show --property MainPID --value etcdops) && [ "${pid:-0}" != 0 ] || return
	grep -qsx "PPid:.$pid" /proc/[0-9]*/status || ! grep -qszx start "/proc/$pid/cmdline"
}

if ! runs_member; then
	systemctl --no-block try-restart etcdops || true # a proxy first completes its open requests
elif systemctl --quiet is-active etcdops; then
	echo "etcdops: the member on this machine uses the new version after: systemctl restart etcdops"
fi
