# The platforms of test-platforms. Each function writes a platform's files into the box, with their
# owners and modes, and starts a cluster that requires certificates. The member m1 is etcd.service, and
# gets its settings from these files. Each function also sets:
#
#	settings   the file in which etcdops must find the cluster
#	private    a pattern for the file that an ordinary user can't read

peers=m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380,m3=https://10.0.0.3:2380

# kubeadm is the first node, whose manifest lists no other member.
kubeadm() {
	local pki=/etc/kubernetes/pki/etcd flags
	settings=/etc/kubernetes/manifests/etcd.yaml private=/etc/kubernetes/manifests
	run_kubeadm 'local: {serverCertSANs: [10.0.0.2, 10.0.0.3], peerCertSANs: [10.0.0.2, 10.0.0.3]}' 'etcd local'
	flags=$(sed -n 's/^    - --/--/p' "$root$settings" | paste -sd ' ')
	member_unit etcd "/srv/share/3.6/etcd $flags --initial-cluster $peers --election-timeout 5000"
	other_members 3.6 $pki/{ca.crt,server.crt,server.key} $pki/{ca.crt,peer.crt,peer.key}
	start_cluster $pki/{ca.crt,healthcheck-client.crt,healthcheck-client.key}
}

# kubespray_kubeadm has root's manifests and keys in the directories of another user.
kubespray_kubeadm() {
	kubeadm
	on useradd --system kube
	on chown kube /etc/kubernetes{,/manifests,/pki}
}

kubeadm_external() {
	local pki=/etc/kubernetes/pki
	settings=/etc/kubernetes/manifests/kube-apiserver.yaml private=/etc/kubernetes/manifests
	put_certificates $pki/etcd client:../apiserver-etcd-client
	run_kubeadm "external: {endpoints: ['https://10.0.0.1:2379', 'https://10.0.0.2:2379', 'https://10.0.0.3:2379'],
		caFile: $pki/etcd/ca.crt, certFile: $pki/apiserver-etcd-client.crt, keyFile: $pki/apiserver-etcd-client.key}"
	member_unit etcd "$(member_command 1 3.6)"
	other_members 3.6
	start_cluster
}

# run_kubeadm writes the certificates and the manifests. With its own version, it asks no server for one.
run_kubeadm() { # ETCD [PHASE]
	local phase
	cat >"$home/kubeadm.yaml" <<-CONFIG
		apiVersion: kubeadm.k8s.io/v1beta4
		kind: InitConfiguration
		localAPIEndpoint: {advertiseAddress: 10.0.0.1}
		nodeRegistration: {name: m1, criSocket: "unix:///run/containerd/containerd.sock"}
		---
		apiVersion: kubeadm.k8s.io/v1beta4
		kind: ClusterConfiguration
		kubernetesVersion: $(on /srv/share/kubeadm version -o short)
		etcd: {${1//$'\t'/ }}
	CONFIG
	for phase in 'certs all' 'control-plane apiserver' "${@:2}"; do
		on /srv/share/kubeadm init phase $phase --config /root/kubeadm.yaml >/dev/null
	done
}

k3s() { rancher k3s root; }

rke2() { rancher rke2 root; }

rke2_hardened() { rancher rke2 etcd; }

# rancher has another CA for peers, and only gRPC at the client port.
rancher() { # k3s|rke2 USER
	local server=/var/lib/rancher/$1/server
	local tls=$server/tls/etcd
	settings=$server/db/etcd/config private=$server
	home=$home/peers put_certificates "$tls" member:peer-server-client
	on mv "$tls"/{ca,peer-ca}.crt
	put_certificates "$tls" member:server-client client:client
	on mv "$tls"/{ca,server-ca}.crt
	local files=("$tls"/{server-ca.crt,server-client.crt,server-client.key,peer-ca.crt,peer-server-client.crt,peer-server-client.key})
	put_settings 600 <<-CONFIG
		$(etcd_yaml "$server/db/etcd" "${files[@]}")
		experimental-initial-corrupt-check: true
		listen-client-http-urls: https://127.0.0.1:2382
		listen-metrics-urls: http://127.0.0.1:2381
		log-outputs:
		- stderr
		socket-options: {reuse-address: true, reuse-port: true}
	CONFIG
	on chown -R "$2:$2" "$server/db/etcd" "${files[@]}"
	on chmod 700 "$server"{,/db,/db/etcd,/tls}
	# A pod gets its files as mounts, so it doesn't have to enter the directories above them.
	member_unit etcd "/srv/share/3.5/etcd --config-file $settings" "User=$2" AmbientCapabilities=CAP_DAC_READ_SEARCH
	other_members 3.5 "${files[@]}"
	start_cluster
}

debian() { packaged /etc/default/etcd 3.4 root; }

rhel() { packaged /etc/etcd/etcd.conf 3.5 root; }

autobase() { packaged /etc/etcd/etcd.conf 3.6 etcd; }

# packaged has variables in quotes, and a member that listens at all addresses. So the others need another port.
packaged() { # FILE VERSION OWNER
	settings=$1 private=/etc/etcd/tls/server.key
	local other_port=2479
	put_certificates /etc/etcd/tls member:server
	etcd_variables https://0.0.0.0:2379 /etc/etcd/tls/{ca.crt,server.crt,server.key} | sed -E 's/=(.*)/="\1"/' | put_settings 644
	on chown -R "$3" /etc/etcd
	on chown etcd "$private"
	member_unit etcd "/srv/share/$2/etcd" User=etcd "EnvironmentFile=$settings"
	other_members "$2"
	start_cluster
}

yaml_conf() { with_yaml /etc/etcd/etcd.conf; }

yaml_conf_yml() { with_yaml /etc/etcd/etcd.conf.yml; }

with_yaml() { # FILE
	settings=$1 private='/etc/etcd/(server|peer).key'
	put_certificates /etc/etcd member:server member:peer
	etcd_yaml /var/lib/etcd /etc/etcd/{ca.crt,server.crt,server.key,ca.crt,peer.crt,peer.key} | put_settings 644
	member_unit etcd "/srv/share/3.6/etcd --config-file $settings"
	other_members 3.6
	start_cluster
}

kubespray() {
	local ssl=/etc/ssl/etcd/ssl pair
	settings=/etc/etcd.env private=/etc/etcd.env
	for pair in ca.crt:ca member.crt:member-m1 member.key:member-m1-key client.crt:admin-m1 client.key:admin-m1-key; do
		on install -D -m 700 "/root/${pair%:*}" "$ssl/${pair#*:}.pem"
	done
	on chown -R etcd /etc/ssl/etcd
	on chmod 700 $ssl
	put_settings 640 <<-VARIABLES
		$(etcd_variables https://10.0.0.1:2379,https://127.0.0.1:2379 $ssl/{ca,member-m1,member-m1-key}.pem)
		ETCD_PROXY=off
		ETCDCTL_ENDPOINTS=https://127.0.0.1:2379
		ETCDCTL_CACERT=$ssl/ca.pem
		ETCDCTL_CERT=$ssl/admin-m1.pem
		ETCDCTL_KEY=$ssl/admin-m1-key.pem
	VARIABLES
	member_unit etcd /srv/share/3.5/etcd "EnvironmentFile=$settings"
	other_members 3.5
	start_cluster
}

put_settings() { install -D -m "$1" /dev/stdin "$root$settings"; }

etcd_yaml() { # DATA-DIR CA CERT KEY PEER-CA PEER-CERT PEER-KEY
	cat <<-CONFIG
		name: m1
		data-dir: $1
		election-timeout: 5000
		initial-cluster: $peers
		initial-advertise-peer-urls: https://10.0.0.1:2380
		listen-peer-urls: https://127.0.0.1:2380,https://10.0.0.1:2380
		advertise-client-urls: https://10.0.0.1:2379
		listen-client-urls: https://127.0.0.1:2379,https://10.0.0.1:2379
	CONFIG
	printf '%s-transport-security:\n  client-cert-auth: true\n  trusted-ca-file: %s\n  cert-file: %s\n  key-file: %s\n' \
		client "${@:2:3}" peer "${@:5:3}"
}

etcd_variables() { # LISTEN-CLIENT-URLS CA CERT KEY
	cat <<-VARIABLES
		# ETCD_NAME=default
		ETCD_NAME=m1
		ETCD_DATA_DIR=/var/lib/etcd
		ETCD_ELECTION_TIMEOUT=5000
		ETCD_INITIAL_CLUSTER=$peers
		ETCD_INITIAL_ADVERTISE_PEER_URLS=https://10.0.0.1:2380
		ETCD_LISTEN_PEER_URLS=https://10.0.0.1:2380
		ETCD_ADVERTISE_CLIENT_URLS=https://10.0.0.1:2379
		ETCD_LISTEN_CLIENT_URLS=$1
	VARIABLES
	printf '%s\n' ETCD_{,PEER_}{CLIENT_CERT_AUTH=true,"TRUSTED_CA_FILE=$2","CERT_FILE=$3","KEY_FILE=$4"}
}

# other_members writes the units of m2 and m3, which stand for other machines.
other_members() { # VERSION [CA CERT KEY PEER-CA PEER-CERT PEER-KEY]
	member_unit m2 "$(member_command 2 "$@")"
	member_unit m3 "$(member_command 3 "$@")"
}

member_command() { # NUMBER VERSION [CA CERT KEY PEER-CA PEER-CERT PEER-KEY]
	[ $# -gt 2 ] || set -- "$@" /root/{ca.crt,member.crt,member.key} /root/{ca.crt,member.crt,member.key}
	echo "/srv/share/$2/etcd --name m$1 --data-dir /root/m$1.etcd --election-timeout 5000 --unsafe-no-fsync --initial-cluster $peers" \
		--{listen,initial-advertise}"-peer-urls https://10.0.0.$1:2380" --{listen,advertise}"-client-urls https://10.0.0.$1:${other_port:-2379}" \
		"--client-cert-auth --trusted-ca-file $3 --cert-file $4 --key-file $5" \
		"--peer-client-cert-auth --peer-trusted-ca-file $6 --peer-cert-file $7 --peer-key-file $8"
}

member_unit() { # NAME COMMAND [SETTING...]
	printf '%s\n' '[Unit]' StartLimitIntervalSec=0 '[Install]' WantedBy=multi-user.target \
		'[Service]' Restart=always RestartSec=1 "ExecStart=$2" "${@:3}" >"$root/etc/systemd/system/$1.service"
}

start_cluster() { # [CA CERT KEY]
	client_flags=(--cacert "${1:-/root/ca.crt}" --cert "${2:-/root/client.crt}" --key "${3:-/root/client.key}")
	on install -d -m 700 -o etcd /var/lib/etcd
	on systemctl --quiet enable --now etcd m2 m3
	eventually is_healthy
}

is_healthy() {
	[ "$(on /srv/share/3.6/etcdctl "${client_flags[@]}" --endpoints https://10.0.0.1:2379 endpoint health --cluster 2>&1 | grep -c 'is healthy')" = 3 ]
}

# remove_platform leaves the box without etcd and without the package.
remove_platform() {
	crash etcd m2 m3
	on dpkg --purge etcdops >/dev/null
	on rm -rf /etc/{kubernetes,etcd,etcd.env,default/etcd,ssl/etcd,etcdops,systemd/system/etcdops.service.d} \
		/var/lib/{etcd,etcdops,rancher} /root/m{1,2,3}.etcd
}
