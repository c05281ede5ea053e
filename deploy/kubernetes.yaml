# token=$(openssl rand -hex 32) && kubectl create secret generic swim-token --from-literal=token="$token"
# swim keygen --out keyring && kubectl create secret generic swim-keyring --from-file=keyring
# kubectl apply -f deploy/kubernetes.yaml
# kubectl exec swim-0 -- swim members
#
# The name of the headless service is the seed. It must resolve to pods that are not ready, because
# a pod is ready only after it has joined.
apiVersion: v1
kind: Service
metadata:
  name: swim
  labels: {app.kubernetes.io/name: swim}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: swim}
  ports:
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP}
    - {name: gossip-tcp, port: 7946, targetPort: gossip-tcp, protocol: TCP}
    - {name: admin, port: 7373, targetPort: admin, protocol: TCP}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: swim
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: swim}
---
# Only agents may reach the gossip port, although a program without the key cannot join. The HTTP
# API needs a token. Only pods of this namespace, Prometheus and the node's kubelet can reach it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: swim
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: swim}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: swim}
      ports:
        - {port: 7946, protocol: UDP}
        - {port: 7946, protocol: TCP}
    - from:
        - podSelector: {}
        # Namespace of Prometheus, if it is another one.
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
      ports:
        - {port: 7373, protocol: TCP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: swim
  labels: {app.kubernetes.io/name: swim}
spec:
  serviceName: swim
  replicas: 3
  # Starts all pods at once, which is faster than one after another.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: swim}
  template:
    metadata:
      labels: {app.kubernetes.io/name: swim}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7373"
        prometheus.io/path: /metrics
    spec:
      # On SIGTERM the agent leaves the cluster, within 5 s. No preStop hook is needed.
      terminationGracePeriodSeconds: 15
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        # Group of all volumes. Other users must not read the token and the keyring.
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: swim}
      containers:
        - name: swim
          # Built by deploy/Containerfile.
          image: registry.example/swim:0.8.0
          args:
            - agent
            - --cluster=swim
            # The pod keeps its name. Members accept its new address at once after a restart.
            - --name=$(POD_NAME)
            # On IPv6 pods: --bind=[$(POD_IP)]:7946 and --http-addr=[::]:7373
            - --bind=$(POD_IP):7946
            - --join=swim:7946
            - --data-dir=/var/lib/swim
            # Keys and services take up to five times this, which must fit into the memory limit.
            - --kv-total-limit=16MiB
            # Encrypts all packets. docs/tasks/encryption.md shows how to replace the key of a
            # secret.
            - --keyring-file=/etc/swim/keyring
            # The kubelet and Prometheus connect from outside of the pod. /healthz, /readyz and
            # /metrics need no token.
            - --http-addr=0.0.0.0:7373
            - --http-token-file=/etc/swim/token
            - --log-format=json
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # Token for commands in the pod: kubectl exec swim-0 -- swim info
            - {name: SWIM_TOKEN_FILE, value: /etc/swim/token}
          ports:
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: gossip-tcp, containerPort: 7946, protocol: TCP}
            - {name: admin, containerPort: 7373, protocol: TCP}
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 3
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            requests: {cpu: 10m, memory: 16Mi}
            # No CPU limit: a throttled agent misses probes and may be marked dead.
            limits: {memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: state, mountPath: /var/lib/swim}
            - {name: secrets, mountPath: /etc/swim, readOnly: true}
      volumes:
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: swim-token}
              - secret: {name: swim-keyring}
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          # The agent needs about 1 MiB, but several providers have no smaller volumes.
          requests: {storage: 10Gi}
