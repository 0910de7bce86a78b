# Functions of the tests in this directory. They run in the repository's root, and $box is a new directory
# for scripts/sdbox.

# Without this, a check that prints nothing would end the test without a word.
set -E
trap '[ $BASH_SUBSHELL != 0 ] || echo "failed in ${BASH_SOURCE[0]}:$LINENO (called from lines ${BASH_LINENO[*]}): $BASH_COMMAND" >&2' ERR

VERSION=$(scripts/version)

step() { echo "== $*"; }

# new_debian copies a new Debian system into the box. The caller starts and stops it.
new_debian() { # [ansible]
	mkdir -p "$box/share"
	cp -a "$(scripts/tools "${1:-debian}")" "$box/root"
}

# on runs a command in the box, as root, without the variables of this machine.
on() { timeout 5m scripts/sdbox run "$box" /usr/bin/env -i HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin "$@"; }

# in_network runs a program of this machine in the box's network.
in_network() { nsenter --net --target "$(scripts/sdbox pid "$box")" "$@"; }

# rpm runs this machine's rpm on the box's files. The package's scripts see no systemd, no network and no other process.
rpm() { unshare --net --pid --fork --mount-proc="$box/root/proc" rpm --root "$box/root" "$@"; }

# fails is like "!", which "set -e" ignores.
fails() { ! "$@"; }

# eventually repeats a command until it succeeds, for two minutes.
eventually() {
	local end=$((SECONDS + 120))
	until "$@"; do
		[ $SECONDS -lt $end ] || return 1
		sleep 0.1
	done
}
