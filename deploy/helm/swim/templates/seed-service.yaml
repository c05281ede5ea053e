# The name of this headless Service is the seed. It must resolve to pods that are not ready,
# because a pod is ready only after it has joined.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "swim.name" . }}
  labels: {{ include "swim.labels" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "swim.labels" . }}
  ports:
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP}
    - {name: gossip-tcp, port: 7946, targetPort: gossip-tcp, protocol: TCP}
    - {name: admin, port: 7373, targetPort: admin, protocol: TCP}
