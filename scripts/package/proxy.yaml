# Settings of etcdops.service. Each flag of "etcdops proxy start" is also a key
# here. After a change, run: systemctl restart etcdops
# A complete example is in /usr/share/doc/etcdops/docs/service.md.
data-dir: /var/lib/etcdops

# If this machine runs an etcd member, the proxy can't have port 2379. For safe
# settings, run: sudo etcdops proxy discover

# To find the cluster, the proxy needs the peer URL of at least one member:
#initial-cluster: http://10.0.0.1:2380

# If the members use TLS, put the files into this directory. The group etcdops
# must be able to read them. With this socket, only root and the service's user
# can use the proxy and its certificate.
#peer-trusted-ca-file: ca.crt
#peer-client-cert-file: client.crt
#peer-client-key-file: client.key
#listen-client-urls: unix:///run/etcdops-proxy/etcd.sock
#unix-socket-mode: "0600"

# If the members require a certificate, the proxy needs one of three settings:
#  - a unix socket, as above
#  - client certificates: an https URL, cert-file, key-file and trusted-ca-file
#  - "open-to: local", which lets all local users in at http://localhost:2379
# /usr/share/doc/etcdops/docs/security.md has examples.
