# An application with a proxy as a native sidecar, at http://localhost:2379. docs/containers.md explains the choices.
# Before you apply it, set the two images and the members' peer URLs.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: app
spec:
  serviceName: app
  selector:
    matchLabels: {app: app}
  template:
    metadata:
      labels: {app: app}
    spec:
      securityContext:
        fsGroup: 65532 # any group; without one, the image's user can't write to a new volume
      initContainers:
        - name: etcdops
          image: etcdops:1.2.0
          restartPolicy: Always # makes it a sidecar
          args: [proxy, start, --initial-cluster, "http://etcd-0.etcd:2380,http://etcd-1.etcd:2380,http://etcd-2.etcd:2380"]
          startupProbe:
            exec:
              command: [etcdops, proxy, status, --check]
            periodSeconds: 2
            timeoutSeconds: 30
            failureThreshold: 150
          resources:
            requests: {cpu: 50m, memory: 64Mi}
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: etcdops, mountPath: /var/lib/etcdops}
      containers:
        - name: app
          image: registry.example.org/app
  volumeClaimTemplates:
    - metadata:
        name: etcdops
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi} # enough for a proxy; a member needs at least twice its quota
