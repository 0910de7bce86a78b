# Functions of test-pages that prepare the box. It has all addresses and names that the pages use, so
# that their commands can stay as they are. The members m1 to m3 are services in it.

root=$box/root home=$box/root/root

prepare_machine() {
	new_debian
	build_package
	tar -czf "$home/etcdops-$VERSION-linux-amd64.tar.gz" -C scripts/package INSTALL # scripts/package/test has the real one
	make_certificates
	install_etcd
	install_tools
}

# copy_machine copies the box before its start. The programs are hard links, because nothing changes them in place.
copy_machine() { # DIR
	mkdir -p "$1/root"
	cp -al "$box/share" "$1"
	cp -al "$root/usr" "$1/root"
	tar -c -C "$root" --exclude ./usr --exclude './var/cache/apt/archives/*.deb' . | tar -x --numeric-owner -C "$1/root"
}

start_machine() {
	local n
	scripts/sdbox start "$box"
	for n in 1 2 3 4 5 7; do
		in_network ip address add 10.0.0.$n/32 dev lo
		echo "10.0.0.$n m$n" >>"$root/etc/hosts"
	done
}

build_package() {
	CGO_ENABLED=0 go build -ldflags='-s -w' -o "$work/program" .
	scripts/package/pack . "$work/program" "$VERSION" "$home/etcdops_${VERSION}_amd64.deb"
}

# make_certificates makes a CA, and a certificate each for clients and members. All members share one,
# because a connection to an address of the box also comes from that address.
make_certificates() {
	certificate ca
	local signed=(-CA "$home/ca.crt" -CAkey "$home/ca.key" -addext basicConstraints=CA:FALSE)
	certificate client "${signed[@]}" -addext extendedKeyUsage=clientAuth
	certificate member "${signed[@]}" -addext extendedKeyUsage=serverAuth,clientAuth \
		-addext "subjectAltName=$(printf 'IP:10.0.0.%d,' 1 2 3 4 5)$(printf 'DNS:m%d,' 1 2 3)IP:127.0.0.1,DNS:localhost"
}

certificate() { # NAME FLAG...
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 90 -subj "/CN=$1" \
		-keyout "$home/$1.key" -out "$home/$1.crt" "${@:2}" 2>"$work/openssl.log" || { cat "$work/openssl.log"; return 1; }
}

# put_certificates copies ca.crt into a directory of the box, and certificates with their keys under the
# names that a page uses. In /etc/etcdops, the service can read them.
put_certificates() { # DIR [client|member:NAME]...
	local directory=$1 pair
	mkdir -p "$root$directory"
	cp "$home/ca.crt" "$root$directory"
	for pair in "${@:2}"; do
		cp "$home/${pair%:*}.crt" "$root$directory/${pair#*:}.crt"
		cp "$home/${pair%:*}.key" "$root$directory/${pair#*:}.key"
	done
	[ "$directory" != /etc/etcdops ] || on sh -c 'chgrp etcdops /etc/etcdops/*.key; chmod 640 /etc/etcdops/*.key'
}

# install_etcd installs etcd 3.6. The long timeouts are for slow machines. If /srv/share/crash
# exists, the start of a new member kills the proxy: a crash that doesn't depend on timing.
install_etcd() {
	cp -r "$(scripts/tools etcds)"/3.* "$box/share"
	install /dev/stdin "$root/usr/bin/etcdctl" <<-'ETCDCTL'
		#!/bin/sh
		exec /srv/share/3.6/etcdctl --dial-timeout 1m --command-timeout 1m "$@"
	ETCDCTL
	install /dev/stdin "$root/usr/bin/etcd" <<-'ETCD'
		#!/bin/sh
		[ -z "$ETCD_INITIAL_CLUSTER_STATE" ] || [ ! -e /srv/share/crash ] || { kill -KILL $PPID; exit; }
		export ETCD_ELECTION_TIMEOUT=5000 ETCD_UNSAFE_NO_FSYNC=true
		exec /srv/share/3.6/etcd "$@"
	ETCD
}

# install_tools installs the programs that the pages expect, and stand-ins for three of them.
install_tools() {
	borrow "$(command -v curl)"
	borrow "$(command -v jq)"
	borrow "$(command -v openssl)"
	borrow "$(scripts/tools promtool)"
	install /dev/stdin "$box/share/editor" <<-'EDITOR'
		#!/bin/sh
		for file; do :; done
		cat /srv/share/edited >"$file"
	EDITOR
	install /dev/stdin "$root/usr/local/bin/ssh" <<-'SSH'
		#!/bin/sh
		# Each host is this one, and etcd's service on the host m1 is m1.
		host=$1
		shift
		exec sh -c "$(echo "$*" | sed "s/ etcd\$/ $host/")"
	SSH
	install /dev/stdin "$root/usr/local/bin/go" <<-'GO'
		#!/bin/sh
		# These are the reader's own tests.
		exec etcdctl put foo bar
	GO
}

# borrow copies a program of this machine into the box, with its libraries.
borrow() {
	local name=${1##*/} libraries
	mkdir "$box/share/$name"
	mapfile -t libraries < <(ldd "$1" 2>/dev/null | grep -o '/[^ ]*')
	cp "$1" "${libraries[@]}" "$box/share/$name"
	install /dev/stdin "$root/usr/local/bin/$name" <<-PROGRAM
		#!/bin/sh
		exec ${libraries:+/srv/share/$name/ld-linux* --library-path /srv/share/$name} /srv/share/$name/$name "\$@"
	PROGRAM
}

# new_package installs the package again, so that the service has its defaults and no data.
new_package() {
	on dpkg --purge etcdops
	on rm -rf /etc/etcdops /var/lib/etcdops /etc/systemd/system/etcdops.service.d
	on dpkg --install /root/etcdops_${VERSION}_amd64.deb
}

# new_cluster replaces m1 to m3 with a new cluster, which has another ID. With https, it requires
# certificates.
new_cluster() { # http|https [VERSION [FLAG...]]
	local n flags=("${@:3}")
	scheme=$1 clusters=$((${clusters:-0} + 1))
	[ "$scheme" = http ] || flags+=(--{,peer-}trusted-ca-file=ca.crt --{,peer-}cert-file=member.crt --{,peer-}key-file=member.key --{,peer-}client-cert-auth)
	for n in 1 2 3; do
		cat >"$root/etc/systemd/system/m$n.service" <<-UNIT
			[Service]
			WorkingDirectory=/root
			ExecStart=/srv/share/${2:-3.6}/etcd --name m$n --election-timeout 5000 --unsafe-no-fsync \
				--initial-cluster m1=$scheme://10.0.0.1:2380,m2=$scheme://10.0.0.2:2380,m3=$scheme://10.0.0.3:2380 \
				--listen-peer-urls $scheme://10.0.0.$n:2380 --initial-advertise-peer-urls $scheme://10.0.0.$n:2380 \
				--listen-client-urls $scheme://10.0.0.$n:2379 --advertise-client-urls $scheme://10.0.0.$n:2379 \
				--initial-cluster-token $clusters ${flags[*]}
		UNIT
	done
	on systemctl daemon-reload
	crash m1 m2 m3
	rm -rf "$home"/m[123].etcd
	on systemctl start m1 m2 m3
	eventually ctl --endpoints "$scheme://m1:2379,$scheme://m2:2379,$scheme://m3:2379" endpoint health && return
	for n in 1 2 3; do on journalctl --no-pager --unit m$n --lines 30; done
	return 1
}

crash() {
	on systemctl kill --signal KILL "$@" 2>/dev/null || true # they may not be running
	on systemctl stop "$@"
}

# ctl is etcdctl without the proxy.
ctl() {
	local flags=()
	[ "$scheme" = http ] || flags=(--cacert ca.crt --cert client.crt --key client.key)
	[ "$1" = --endpoints ] || flags+=(--endpoints "$scheme://10.0.0.1:2379")
	on env -C /root etcdctl "${flags[@]}" "$@"
}

# id_of prints the ID of the member whose line in the member list matches.
id_of() { ctl member list | grep "$1" | cut -d , -f 1; }
