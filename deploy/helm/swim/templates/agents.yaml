{{- $name := include "swim.name" . }}
{{- $isStateful := eq .Values.kind "StatefulSet" -}}
apiVersion: apps/v1
kind: {{ .Values.kind }}
metadata:
  name: {{ $name }}
  labels: {{ include "swim.labels" . }}
spec:
  {{- if $isStateful }}
  serviceName: {{ $name }}
  replicas: {{ .Values.replicas }}
  # Starts all pods at once, which is faster than one after another.
  podManagementPolicy: Parallel
  # Scaling down deletes the volumes of the removed pods.
  persistentVolumeClaimRetentionPolicy: {whenScaled: Delete, whenDeleted: Retain}
  {{- end }}
  selector:
    matchLabels: {{ include "swim.labels" . }}
  template:
    metadata:
      labels: {{ include "swim.labels" . }}
      {{- /* With both, Prometheus could scrape each agent twice. */}}
      {{- if not .Values.podMonitor.enabled }}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7373"
        prometheus.io/path: /metrics
      {{- end }}
    spec:
      # On SIGTERM the agent leaves the cluster, within 5 s.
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
      {{- if $isStateful }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "swim.labels" . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{ toJson . }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      containers:
        - name: swim
          # Built by deploy/Containerfile.
          image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          args:
            - agent
            # Keeps the clusters of two namespaces apart, even if they share a key. Existing
            # volumes refuse another name.
            - --cluster={{ include "swim.cluster" . }}
            # A new pod has the same name. Members accept its new address at once.
            - --name=$({{ if $isStateful }}POD_NAME{{ else }}NODE_NAME{{ end }})
            # Without a port, an IPv6 address needs no brackets. The default port is 7946.
            - --bind=$(POD_IP)
            # The short name could resolve outside of the cluster while the Service has no address.
            - --join={{ $name }}.$(POD_NAMESPACE).svc:7946
            # A new pod that reaches no other agent stays unready, which stops a rollout.
            - --wait-for-silent-seeds
            # Ends the alerts for a member that is lost with its node, and never returns.
            - --failed-retention={{ .Values.failedRetention }}
            - --data-dir=/var/lib/swim
            # Keys and services take up to five times this, which must fit into the memory limit.
            - --kv-total-limit=16MiB
            # Encrypts all packets.
            - --keyring-file=/etc/swim/keyring
            # Commands in the pod use the first address, and the kubelet and Prometheus the second.
            # /healthz, /readyz and /metrics need no token.
            - --http-addr=127.0.0.1
            - --http-addr=$(POD_IP)
            - --http-token-file=/etc/swim/token
            {{- if include "swim.hasClientService" . }}
            - --dns-listen=$(POD_IP)
            {{- end }}
            - --log-format=json
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            {{- if $isStateful }}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- else }}
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            {{- end }}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # Token for commands in the pod, such as `swim info`.
            - {name: SWIM_TOKEN_FILE, value: /etc/swim/token}
          ports:
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: gossip-tcp, containerPort: 7946, protocol: TCP}
            - {name: admin, containerPort: 7373, protocol: TCP}
            {{- if include "swim.hasClientService" . }}
            - {name: dns-udp, containerPort: 8600, protocol: UDP}
            - {name: dns-tcp, containerPort: 8600, protocol: TCP}
            {{- end }}
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 3
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 2
            timeoutSeconds: 3
          {{- /* Older versions lack `sleep`. The clients of a DaemonSet have no other agent. */}}
          {{- $hasSleep := semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version }}
          {{- if and $isStateful .Values.clientService.enabled $hasSleep }}
          # Keeps serving until all nodes have removed the pod from the Service for clients.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          {{- end }}
          # Set no CPU limit: a throttled agent misses probes and may be marked dead.
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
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
              - secret: {name: {{ .Values.existingSecrets.token | default (print $name "-token") | quote }}}
              - secret: {name: {{ .Values.existingSecrets.keyring | default (print $name "-keyring") | quote }}}
              {{- range .Values.extraSecrets }}
              - secret: {name: {{ quote . }}}
              {{- end }}
  {{- if $isStateful }}
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          # The agent needs about 1 MiB, but several providers have no smaller volumes.
          requests: {storage: {{ .Values.storage.size }}}
  {{- else }}
        # Survives a restart of the container, but not a replacement of the pod.
        - {name: state, emptyDir: {}}
  {{- end }}
