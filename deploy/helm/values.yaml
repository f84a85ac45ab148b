# Build the image with deploy/image/build.sh and push it to a registry that your machines reach.
image:
  repository: belfry
  tag: ""                      # the version of the chart
  pullPolicy: ""               # Always, where a tag is pushed again
imagePullSecrets: []           # [{name: SECRET}]
fullnameOverride: ""           # the name of the release

# Nodes. Three survive the loss of one, five of two. Before you lower the number: `belfry cluster remove`.
replicaCount: 3
# More sections of node.toml, as in docs/configuration.md. The chart writes [node] and [cluster].
config: ""
persistence:
  size: 10Gi
  storageClass: ""             # the default of the cluster
  accessMode: ReadWriteOncePod # ReadWriteOnce where the storage does not know it
  retentionPolicy: {}          # {whenScaled: Delete}
# No limit of memory: all nodes hold the same state and would reach it together.
resources:
  requests: {cpu: 250m, memory: 512Mi}
updateStrategy: {}             # {rollingUpdate: {partition: 2}}: only belfry-2 and later get what is new

# For clients and executors.
service:
  type: ClusterIP
  annotations: {}
# A cluster key and tokens: docs/security.md leads through it. Without a key, whoever reaches port 7400 may do everything.
security:
  keySecret: ""                # a Secret with the file cluster.key
  executorSecret: ""           # a Secret with the executors' token under `token`
  migrating: false             # also takes callers without a token, until they have theirs
  issuers: []                  # identity providers, with the keys of docs/logins.md: [{name: company, url: …, audience: belfry, sso: true}]
  issuerSecret: ""             # a Secret with their files, which appear in /etc/belfry-issuers
# With hosts, the Service has the dashboard on port 7403, by TLS. It needs a cluster key.
dashboard:
  hosts: []                    # the names by which browsers reach it: [belfry.example.com]
# Belfry itself may reach port 7400, and pods and namespaces with the label belfry/client.
networkPolicy:
  enabled: true
  from: []                     # more of them: [{ipBlock: {cidr: 10.0.0.0/24}}]
podDisruptionBudget:
  enabled: true

podAnnotations: {}
podLabels: {}
podSecurityContext:
  runAsNonRoot: true
  fsGroup: 65532               # null on OpenShift
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []  # over machines and zones, where there are several
priorityClassName: ""
extraEnv: []                   # [{name: BELFRY_LOG__FORMAT, value: json}]
extraVolumes: []               # secrets of webhooks, for example
extraVolumeMounts: []

# Executors that run each run as a Job of Kubernetes. Those that run commands live in your own images: docs/kubernetes.md.
executor:
  enabled: true
  replicaCount: 2
  pool: default
  slots: 100                   # Jobs at once, of each executor
  namespaces: []               # where it may create Jobs: [shop, billing]. Without any: in its own
  serviceAccountName: ""       # one that has the rights already; then the chart makes no roles
  extraArgs: []                # ["--label=zone=eu-1"]
  resources:
    requests: {cpu: 50m, memory: 64Mi}
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

# For the Prometheus operator. Without it: podAnnotations {prometheus.io/scrape: "true", prometheus.io/port: "7402"}, and ../observability/alerts.yaml.
metrics:
  serviceMonitor:
    enabled: false
    labels: {}                 # by which your Prometheus chooses
    interval: 30s
  prometheusRule:
    enabled: false
    labels: {}
