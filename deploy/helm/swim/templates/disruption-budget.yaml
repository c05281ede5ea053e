{{- if eq .Values.kind "StatefulSet" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "swim.name" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "swim.labels" . }}
{{- end }}
