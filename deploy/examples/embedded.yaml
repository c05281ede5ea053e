# Pods that embed the library, as swim-cluster/examples/kubernetes.rs does.
# docs/tasks/kubernetes.md has the steps.
apiVersion: v1
kind: Service
metadata: {name: shop-seeds}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: shop}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  replicas: 3
  selector: {matchLabels: {app: shop}}
  template:
    metadata:
      labels: {app: shop}
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: shop}}
      containers:
        - name: shop
          image: registry.example/shop:1
          env:
            - {name: SEED_SERVICE, value: shop-seeds}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          ports: [{name: http, containerPort: 8080}]
          readinessProbe:
            {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 3}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: keyring, mountPath: /etc/swim}]
      volumes:
        - {name: keyring, secret: {secretName: shop-keyring, defaultMode: 0440}}
