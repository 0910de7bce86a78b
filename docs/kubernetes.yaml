# An etcdops proxy on each node: pods with hostNetwork, and programs on the node, reach the cluster at
# http://127.0.0.1:2379. Before you apply it, load the image (docs/kubernetes.md) and set the members'
# peer URLs. Name several, because a new pod knows no others. If the members require a certificate, the
# proxy's clients need one, too (docs/security.md).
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
      # If the members advertise short names such as etcd-0.etcd, add their namespace:
      # dnsConfig: {searches: [default.svc.cluster.local]}
      priorityClassName: system-node-critical
      automountServiceAccountToken: false
      tolerations: [{operator: Exists}]
      nodeSelector: {kubernetes.io/os: linux}
      affinity: # on these nodes, Kubernetes' own etcd has the same ports
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - {key: node-role.kubernetes.io/control-plane, operator: DoesNotExist}
                  - {key: node-role.kubernetes.io/etcd, operator: DoesNotExist} # k3s and RKE2
      containers:
        - name: proxy
          image: etcdops:2.1.0
          args: [proxy, start, --initial-cluster, "http://10.0.0.1:2380,http://10.0.0.2:2380,http://10.0.0.3:2380", --listen-metrics-urls, "http://127.0.0.1:2381"]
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
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcdops}
      volumes:
        - {name: data, emptyDir: {}}
