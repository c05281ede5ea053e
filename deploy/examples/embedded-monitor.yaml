# Scrapes the ready pods of embedded.yaml. A pod on a failed node stays `Terminating` until the node
# is deleted, and would raise SwimAgentDown all that time.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: shop}
spec:
  jobLabel: app
  selector: {matchLabels: {app: shop}}
  podMetricsEndpoints:
    - port: http
      interval: 15s
      relabelings: [{sourceLabels: [__meta_kubernetes_pod_ready], regex: "true", action: keep}]
