{{- if include "swim.hasClientService" . -}}
# Leads only to ready agents, unlike the headless Service.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "swim.name" . }}-client
  labels: {{ include "swim.labels" . }}
spec:
  {{- if eq .Values.kind "DaemonSet" }}
  # Each pod reaches the agent on its own node.
  internalTrafficPolicy: Local
  {{- end }}
  selector: {{ include "swim.labels" . }}
  ports:
    - {name: admin, port: 7373, targetPort: admin, protocol: TCP}
    # By number, because an upgrade adds only one of two container ports with the same number.
    - {name: dns-udp, port: 53, targetPort: 8600, protocol: UDP}
    - {name: dns-tcp, port: 53, targetPort: 8600, protocol: TCP}
{{- end }}
