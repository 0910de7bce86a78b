# Three etcd members and a proxy, without TLS and auth. docs/containers.md says how to build the image and use this file.
name: etcdops

x-common: &common
  image: etcdops:2.1.0
  restart: unless-stopped
  stop_grace_period: 30s

x-member-settings: &member-settings
  ETCD_INITIAL_CLUSTER: &cluster m1=http://m1:2380,m2=http://m2:2380,m3=http://m3:2380
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380

services:
  m1:
    <<: *common
    container_name: etcdops-m1
    command: etcd --name m1 --advertise-client-urls http://m1:2379 --initial-advertise-peer-urls http://m1:2380
    environment: *member-settings
    ports: ["127.0.0.1:12379:2379"]
    volumes: ["m1:/var/lib/etcdops"]
  m2:
    <<: *common
    container_name: etcdops-m2
    command: etcd --name m2 --advertise-client-urls http://m2:2379 --initial-advertise-peer-urls http://m2:2380
    environment: *member-settings
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["m2:/var/lib/etcdops"]
  m3:
    <<: *common
    container_name: etcdops-m3
    command: etcd --name m3 --advertise-client-urls http://m3:2379 --initial-advertise-peer-urls http://m3:2380
    environment: *member-settings
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["m3:/var/lib/etcdops"]
  proxy:
    <<: *common
    container_name: etcdops-proxy
    command: [proxy, start, --initial-cluster, *cluster, --listen-client-urls, "http://0.0.0.0:2379"]
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["proxy:/var/lib/etcdops"]

volumes:
  m1: {}
  m2: {}
  m3: {}
  proxy: {}
