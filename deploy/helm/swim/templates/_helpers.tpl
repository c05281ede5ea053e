{{/* Names the objects and the scrape job. SwimAgentDown needs a job that begins with "swim". */}}
{{- define "swim.name" -}}
{{- $name := ternary .Release.Name (print "swim-" .Release.Name) (hasPrefix "swim" .Release.Name) }}
{{- /* Kubernetes accepts a StatefulSet with a longer name, but then cannot create its pods. */}}
{{- if or (gt (len $name) 52) (contains "." $name) }}
{{- fail (printf "%s has a dot or more than 52 characters: choose another release name" $name) }}
{{- end }}
{{- $name }}
{{- end }}

{{/* Also the selector, which Kubernetes refuses to change in a running installation. */}}
{{- define "swim.labels" -}}
{app.kubernetes.io/name: {{ include "swim.name" . }}}
{{- end }}

{{- define "swim.cluster" -}}
{{- $name := include "swim.name" . }}
{{- if .Values.cluster }}
{{- .Values.cluster }}
{{- else if gt (len (printf "%s.%s" $name .Release.Namespace)) 64 }}
{{- fail (printf "%s.%s has more than 64 bytes: set the value `cluster`" $name .Release.Namespace) }}
{{- else }}
{{- $name }}.$(POD_NAMESPACE)
{{- end }}
{{- end }}

{{/* Empty if the release has no Service for clients. */}}
{{- define "swim.hasClientService" -}}
{{ if or .Values.clientService.enabled (eq .Values.kind "DaemonSet") }}true{{ end }}
{{- end }}
