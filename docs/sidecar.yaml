# An application with a proxy as a native sidecar, at http://localhost:2379. docs/containers.md explains the choices.
# Before you apply it, set the two images and the members' peer URLs.
apiVersion: v1
kind: Service # gives each pod the DNS name that it needs as a member
metadata:
  name: app-etcdops
spec:
  clusterIP: None
  publishNotReadyAddresses: true # a member can't get ready until the others resolve its name
  selector: {app: app}
  ports:
    - {name: etcd-client, port: 2379}
    - {name: etcd-peer, port: 2380}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: app
spec:
  serviceName: app-etcdops
  podManagementPolicy: Parallel # otherwise, a promoted first pod waits for a quorum, and the others wait for that pod
  # Before you promote a pod, keep rollouts from restarting members:
  # updateStrategy: {type: OnDelete, rollingUpdate: null}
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
          image: etcdops:2.1.0
          restartPolicy: Always # makes it a sidecar
          args: [proxy, start, --initial-cluster, "http://etcd-0.etcd:2380,http://etcd-1.etcd:2380,http://etcd-2.etcd:2380"]
          # If the members require a certificate, mount it, and add: --open-to, local
          # That lets in this pod's containers, and whoever may forward a port to it. Don't combine it with hostNetwork.
          startupProbe:
            exec:
              command: [etcdops, proxy, status, --check]
            periodSeconds: 2
            timeoutSeconds: 30
            failureThreshold: 1000000 # a restart doesn't bring a quorum back, and would interrupt a recovery
          resources:
            requests: {cpu: 50m, memory: 64Mi}
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: etcdops, mountPath: /var/lib/etcdops}
      containers:
        - name: app
          image: registry.example.org/app
          # With the Pod Security level "restricted", this container needs a securityContext, too.
  volumeClaimTemplates:
    - metadata:
        name: etcdops
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi} # enough for a proxy; a member needs at least twice its quota
