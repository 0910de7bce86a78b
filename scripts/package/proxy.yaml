# Settings of etcdops.service. Each flag of "etcdops proxy start" is also a key
# here. After a change, run: systemctl restart etcdops
data-dir: /var/lib/etcdops

# To find the cluster, the proxy needs the peer URL of at least one member:
#initial-cluster: http://10.0.0.1:2380

# If the members use TLS, put the files into this folder. The group etcdops
# must be able to read them.
#peer-trusted-ca-file: ca.crt
#peer-client-cert-file: client.crt
#peer-client-key-file: client.key
