{{- if .Values.networkPolicy.enabled -}}
# Only members may reach the gossip port, although a program without the key cannot join. The HTTP
# API needs a token. Only pods of the namespaces below and the node's kubelet can reach it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "swim.name" . }}
spec:
  podSelector:
    matchLabels: {{ include "swim.labels" . }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{ include "swim.labels" . }}
        # Other members, such as pods with an agent as a sidecar.
        - podSelector:
            matchLabels: {swim-member-of: {{ include "swim.name" . }}}
      ports:
        - {port: 7946, protocol: UDP}
        - {port: 7946, protocol: TCP}
    # Clients in this namespace, and in others such as that of Prometheus.
    - from:
        - podSelector: {}
        {{- range .Values.networkPolicy.clientNamespaces }}
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: {{ quote . }}}
        {{- end }}
      ports:
        - {port: 7373, protocol: TCP}
    {{- if include "swim.hasClientService" . }}
        - {port: 8600, protocol: UDP}
        - {port: 8600, protocol: TCP}
    # CoreDNS.
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: kube-system}
      ports:
        - {port: 8600, protocol: UDP}
        - {port: 8600, protocol: TCP}
    {{- end }}
{{- end }}
