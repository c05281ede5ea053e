# An application with an agent as its sidecar. docs/tasks/kubernetes.md has the steps.
# The agent must stop before the application, so do not move it to `initContainers`.
apiVersion: v1
kind: ConfigMap
metadata: {name: web-swim}
data:
  web.toml: |
    [[services]]
    name = "web"
    port = 8080
    checks = [{ tcp = "localhost:8080", interval = "1s" }]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, labels: {swim-member-of: swim}}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata:
      # The second label lets the pod pass the chart's NetworkPolicy.
      labels: {app: web, swim-member-of: swim}
    spec:
      # After the agent's leave, a begun command of an event handler may take 30 s.
      terminationGracePeriodSeconds: 40
      # Any IDs will do, but the agent needs an fsGroup to read its keyring.
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: web
          image: busybox:1.37
          command: [sh, -c, "trap exit TERM; httpd -f -p 8080 -h /tmp & wait"]
          # Keeps serving while the agent leaves, and while clients finish their requests.
          lifecycle: {preStop: {sleep: {seconds: 10}}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        - name: swim
          image: registry.example/swim:0.13.0
          args:
            - agent
            - --cluster=swim.$(POD_NAMESPACE)
            - --bind=$(POD_IP)
            - --join=swim.$(POD_NAMESPACE).svc
            - --join=swim.$(POD_NAMESPACE).svc.cluster.local.
            - --keyring-file=/etc/swim/keyring
            - --config=/etc/web
          env:
            - {name: SWIM_FAILED_RETENTION, value: 15m}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          # A rollout goes on when the new pod has joined and its check passes.
          readinessProbe:
            {exec: {command: [swim, ready, --checks]}, periodSeconds: 5, timeoutSeconds: 5}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: keyring, mountPath: /etc/swim}
            - {name: services, mountPath: /etc/web}
            - {name: state, mountPath: /var/lib/swim}
      volumes:
        # Only the user 65532 can write to the image's own data directory.
        - {name: state, emptyDir: {}}
        - {name: keyring, secret: {secretName: swim-keyring, defaultMode: 0440}}
        - {name: services, configMap: {name: web-swim}}
