# docs/tasks/kubernetes.md shows how to use these values. The objects are named like the release,
# with the prefix `swim-` unless the release's name begins with `swim`. NAME is that name.
# It can have 52 characters, and no dot.

# A parent chart can give this dependency `condition: swim.enabled`. A default for `enabled` here
# would override its tags.

image:
  repository: registry.example/swim
  # Default: the chart's appVersion.
  tag: ""
  # Default: that of Kubernetes.
  pullPolicy: ""
  # Names of Secrets with the credentials of a private registry.
  pullSecrets: []

# A StatefulSet runs `replicas` agents with volumes. A DaemonSet runs one agent on each node.
# Scaling down keeps the volumes of the removed pods, each of which occupies `storage.size`.
# A new pod stays unready while no other seed answers, so a rollout stops at the first pod that
# reaches nobody. A single replica still becomes ready, and a running pod stays ready.
kind: StatefulSet
replicas: 3

# Name of the cluster. Default: NAME.NAMESPACE. Existing volumes refuse another name.
# DNS caches can lead an agent to an IP that now belongs to a pod of another namespace. Two clusters
# with the same name and key would then merge. A name has at most 64 bytes.
cluster: ""
# The DNS domain of Kubernetes, for the full name of the seed. "" leaves only the short name, which
# needs `ndots` of 3 or more.
clusterDomain: cluster.local

# How long a dead member stays listed and raises alerts. SwimMembersMissing needs more than 5m.
# The member of a failed node may never return, and the agent's default would alert for a day.
failedRetention: 15m

# Secrets that you manage, with the keys `keyring` and `token`. The defaults are NAME-keyring and
# NAME-token, which `helm install` creates if they are missing.
existingSecrets:
  keyring: ""
  token: ""

# Further flags of `swim agent`, and names of further Secrets whose keys become files in /etc/swim.
# A flag such as --kv-total-limit=64MiB overrides the chart's default. Do not repeat --cluster,
# --name, --bind, --data-dir, the listeners, or the files of the key and the token.
extraArgs: []
extraSecrets: []

# The Service NAME-client leads to the HTTP API and the DNS server of ready agents. A DaemonSet
# always has it, and there it leads to the agent on the client's node. With this Service and
# Kubernetes 1.30, a terminating pod of a StatefulSet keeps serving for 5 s, so that a rollout
# refuses no client.
clientService:
  enabled: false

networkPolicy:
  enabled: true
  # Namespaces whose pods may reach the HTTP API and DNS, besides that of the release.
  clientNamespaces: [monitoring]

# Both need the Prometheus Operator. `labels` are those by which your Prometheus selects objects.
podMonitor:
  enabled: false
  labels: {}
# The rules cover all clusters that a Prometheus scrapes, so enable them in only one release.
alerts:
  enabled: false
  labels: {}

storage:
  # Volumes of a StatefulSet. Kubernetes refuses to change these two values after the installation.
  size: 10Gi
  # Default: the cluster's default class.
  className: ""
  # A DaemonSet needs one of the next two. `hostPath` is a directory on each node, which the agent's
  # user must own. With `ephemeral`, each rollout loses the added services, keys and metadata.
  hostPath: ""
  ephemeral: false

# Set no CPU limit: a throttled agent misses probes and may be marked dead.
resources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {memory: 128Mi}

podLabels: {}
podAnnotations: {}
# Both add to settings that meet the Pod Security level `restricted`. If your platform assigns the
# IDs, as OpenShift does, set each ID to "".
podSecurityContext: {runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}
securityContext: {}

priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
# Default: a StatefulSet prefers different nodes. The default labelSelector selects the agents.
topologySpreadConstraints: []
