{{- if .Values.podMonitor.enabled -}}
# Scrapes unready pods too, because several alerts need their samples.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "swim.name" . }}
  labels: {{ toJson .Values.podMonitor.labels }}
spec:
  # The default job is NAMESPACE/NAME, in which SwimAgentDown does not recognize agents.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{ include "swim.labels" . }}
  podMetricsEndpoints:
    - {port: admin, interval: 15s}
{{- end }}
