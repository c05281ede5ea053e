{{- if eq .Values.kind "StatefulSet" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "swim.name" . }}
spec:
  maxUnavailable: 1
  {{- if semverCompare ">=1.27-0" .Capabilities.KubeVersion.Version }}
  # Pods that are not ready, as in a crash loop, do not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels: {{ include "swim.labels" . }}
{{- end }}
