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

show() { systemctl show --property "$1" --value etcdops; }

pid=$(show MainPID) && [ "${pid:-0}" != 0 ] || exit 0

# runs_member also succeeds for a unit of the same name with another data directory. Then etcd is the child
# of the main process or, after a promotion by 0.1.0, the main process itself.
runs_member() {
	[ -e /var/lib/etcdops/member ] || [ -e /var/lib/etcdops/etcdops/promotion.journal ] && return
	grep -qsx "PPid:.$pid" /proc/[0-9]*/status || ! grep -qszx start "/proc/$pid/cmdline"
}

# proxy_flags prints the flags of the unit's "etcdops proxy start", and fails if the unit runs another command.
# It doesn't read the running process's arguments, because the service's user can change those.
proxy_flags() {
	command=$(show ExecStart | sed -En 's/^\{ path=[^ ]*etcdops ; argv\[\]=[^ ]+ (proxy )?(start( .*)?) ; ignore_errors=.*/\2/p')
	[ -n "$command" ] && printf '%s\n' "${command#start}"
}

# unit_properties prints the unit's user, directory and variables, one in each line, in the syntax of systemd-run.
unit_properties() {
	systemctl show etcdops --property User,Group,SupplementaryGroups,UMask,WorkingDirectory,NetworkNamespacePath \
		--property Environment,EnvironmentFiles,PassEnvironment,UnsetEnvironment |
		sed -E '/^[A-Za-z]+=$/d
			s/^WorkingDirectory=!/WorkingDirectory=-/
			s/^EnvironmentFiles=(.*) \(ignore_errors=yes\)$/EnvironmentFile=-\1/
			s/^EnvironmentFiles=(.*) \(ignore_errors=no\)$/EnvironmentFile=\1/
			/^Environment=/s/\\([$`])/\1/g'
}

# keeps_access succeeds if the new version has shown that it would refuse no client after a restart. The check runs
# in a unit of its own, so that systemd reads the variables, and expands them in the flags, as it does for the service.
# Flags may contain secrets, so only root can read the output, and the unit's description leaves them out.
report=/run/etcdops-check.log
keeps_access() (
	set -f
	umask 077
	rm -f "$report"
	exec >>"$report" 2>&1
	flags=$(proxy_flags) || { echo "only a unit that runs 'etcdops proxy start' directly can be checked"; exit 1; }
	properties=$(unit_properties) && [ -n "$properties" ] || exit 1
	while IFS= read -r property; do
		set -- "$@" --property "$property"
	done <<-PROPERTIES
		$properties
	PROPERTIES

	# Exit code 3 only says that no cluster was found, which doesn't matter without TLS. So the output decides.
	timeout 90 systemd-run --quiet --collect --unit etcdops-check --description "Check of etcdops's settings" "$@" \
		--property Type=oneshot --property TimeoutStartSec=60 --property 'SuccessExitStatus=2 3' \
		--property DefaultDependencies=no --property NoNewPrivileges=yes --property "StandardOutput=file:$report" \
		-- /usr/bin/etcdops proxy discover --check --output json $flags </dev/null
	grep -q '"access_checked": *true' "$report" && rm "$report"
)

say_step() {
	cat <<-MESSAGE
		etcdops: the new version may not start, or may refuse this machine's clients.
		  For the reason, run: sudo cat $report
		  If the cluster requires certificates, and a client URL here checks none,
		  the next restart or boot needs one of these:
		  client certificates, a unix socket, or ETCD_OPEN_TO=local in
		  /etc/default/etcdops, which lets all local users in (for other machines too:
		  anyone). See /usr/share/doc/etcdops/docs/upgrading.md.
	MESSAGE
}

if runs_member; then
	# Only a member that was promoted from a proxy can lose a URL.
	if proxy_flags >/dev/null && ! keeps_access; then say_step; fi
	echo "etcdops: the member on this machine uses the new version after:"
	echo "  etcdops members --may-stop NAME --wait 5m && systemctl restart etcdops"
	echo "  With fewer than three voters, only restart it. Writes pause meanwhile."
elif keeps_access; then
	systemctl --no-block try-restart etcdops || true # a proxy first completes its open requests
else
	say_step
	echo "etcdops: the old version keeps running until: systemctl restart etcdops"
fi
