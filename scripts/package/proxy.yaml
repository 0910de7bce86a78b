# Settings of etcdops.service. Each flag of "etcdops proxy start" is also a key here. After a change,
# run: systemctl restart etcdops
data-dir: /var/lib/etcdops

# To find the cluster, the proxy needs the peer URL of at least one member:
#initial-cluster: http://10.0.0.1:2380
