# An etcdops proxy on each node: pods with hostNetwork, and programs on the node, reach the cluster at
# http://127.0.0.1:2379. Before you apply it, load the image (docs/kubernetes.md) and set the peer URL
# of a member.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: etcdops
  namespace: kube-system
spec:
  selector:
    matchLabels: {app: etcdops}
  template:
    metadata:
      labels: {app: etcdops}
    spec:
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet # to resolve the names of Services; remove it if the pod network depends on this proxy
      priorityClassName: system-node-critical
      automountServiceAccountToken: false
      tolerations: [{operator: Exists}]
      affinity: # on control plane nodes, kubeadm's etcd uses the same ports
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions: [{key: node-role.kubernetes.io/control-plane, operator: DoesNotExist}]
      containers:
        - name: proxy
          image: etcdops:1.2.0
          args: [proxy, start, --initial-cluster, "m1=http://10.0.0.1:2380", --listen-metrics-urls, "http://127.0.0.1:2381"]
          livenessProbe:
            httpGet: {host: 127.0.0.1, port: 2381, path: /livez}
          readinessProbe:
            httpGet: {host: 127.0.0.1, port: 2381, path: /readyz}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcdops}
      volumes:
        - {name: data, emptyDir: {}}
