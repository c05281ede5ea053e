{{- /*
Creates the keyring and the token once. Hooks are no part of the release, so no upgrade, rollback
or uninstall touches them. An upgrade creates them only if it adds this chart to a release: a new
key beside running agents would split their cluster.

`lookup` returns nothing without a cluster, as in `helm template`. The chart cannot know then
whether the Secrets exist, and so makes none. In a cluster, even an empty list has a `kind`.
*/}}
{{- if lookup "v1" "Secret" .Release.Namespace "" }}
{{- $values := dict "keyring" (print "aes-256-gcm:" (randBytes 32)) "token" (randAlphaNum 64) }}
{{- range $key, $value := $values }}
{{- $name := printf "%s-%s" (include "swim.name" $) $key }}
{{- $isNamed := get $.Values.existingSecrets $key }}
{{- if not (or $isNamed (lookup "v1" "Secret" $.Release.Namespace $name)) }}
{{- if or $.Release.IsInstall (not (include "swim.hasAgents" $)) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{ include "swim.labels" $ }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    # The default policy would delete a Secret of this name first.
    helm.sh/hook-delete-policy: hook-failed
data:
  {{ $key }}: {{ b64enc $value }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
