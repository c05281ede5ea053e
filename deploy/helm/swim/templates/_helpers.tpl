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

{{/* The volume of a DaemonSet. It has no default, because each choice would harm some users. */}}
{{- define "swim.nodeVolume" -}}
{{- if and .Values.storage.hostPath .Values.storage.ephemeral }}
{{- fail "set only one of storage.hostPath and storage.ephemeral" }}
{{- else if .Values.storage.hostPath -}}
hostPath: {path: {{ quote .Values.storage.hostPath }}, type: DirectoryOrCreate}
{{- else if .Values.storage.ephemeral -}}
emptyDir: {}
{{- else }}
{{- fail `a DaemonSet needs a volume for the services, keys and metadata that are added at run time. Choose one:
  --set storage.hostPath=/var/lib/swim-pod  keeps them on each node. The agent's user must own that directory, and the namespace must allow hostPath volumes.
  --set storage.ephemeral=true              loses them at each rollout, so applications must register again.` }}
{{- end }}
{{- end }}

{{- define "swim.scrapeAnnotations" -}}
prometheus.io/scrape: "true"
prometheus.io/port: "7373"
prometheus.io/path: /metrics
{{- end }}

{{- define "swim.securityContext" -}}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true }}
{{- $_ := set $context "capabilities" (dict "drop" (list "ALL")) }}
{{- mergeOverwrite $context (.Values.securityContext | default dict) | toYaml }}
{{- end }}

{{/* An empty or missing ID is left out, so that the platform can assign it. */}}
{{- define "swim.podSecurityContext" -}}
{{- $context := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- /* The agent would take files whose group was set anew for a restored backup. */}}
{{- $_ := set $context "fsGroupChangePolicy" "OnRootMismatch" }}
{{- range $key, $value := .Values.podSecurityContext }}
{{- $_ := set $context $key $value }}
{{- if or (kindIs "invalid" $value) (eq (toString $value) "") }}{{ $_ := unset $context $key }}{{ end }}
{{- end }}
{{- toYaml $context }}
{{- end }}

{{/* Kubernetes refuses a request above the limit, so a lower limit lowers the default request. */}}
{{- define "swim.resources" -}}
{{- $resources := deepCopy (.Values.resources | default dict) }}
{{- $request := dig "requests" "memory" "" $resources | toString }}
{{- $limit := dig "limits" "memory" "" $resources | toString }}
{{- if and (eq $request "32Mi") (regexMatch "^(([12][0-9]|3[01])Mi?|3[23]M)$" $limit) }}
{{- $_ := set $resources.requests "memory" $limit }}
{{- end }}
{{- toYaml $resources }}
{{- end }}

{{/* Empty if the cluster has no agents of this release, of either kind. */}}
{{- define "swim.hasAgents" -}}
{{- range list "StatefulSet" "DaemonSet" }}
{{- if lookup "apps/v1" . $.Release.Namespace (include "swim.name" $) }}true{{ end }}
{{- end }}
{{- end }}
