# Build the image with deploy/image/build.sh and push it to a registry that your machines reach.
image:
  repository: belfry
  tag: ""                      # the version of the chart
  pullPolicy: ""               # Always, where a tag is pushed again
imagePullSecrets: []           # [{name: SECRET}]
fullnameOverride: ""           # the name of the release

# Makes a cluster key and the executors' account and token, and lets a schedule make Jobs in its own namespace alone.
# It needs executor.namespaces. Without a key, every program that reaches port 7400 may do everything.
secure: false

# Nodes. Three survive the loss of one, five of two.
replicaCount: 3
removeMembers: true            # a hook removes the members of the pods that a smaller number takes away
holdFeatureLevel: false        # after an upgrade, `helm rollback` works until `belfry cluster raise-level`: docs/kubernetes.md
# More sections of node.toml, as in docs/configuration.md. The chart writes [node] and [cluster].
config: ""
persistence:
  size: 10Gi
  storageClass: ""             # the default of the cluster
  accessMode: ReadWriteOncePod # ReadWriteOnce where the storage does not know it
  retentionPolicy: {}          # {whenScaled: Delete}
# No limit of memory: all nodes hold the same state and would reach it together.
# With a key, the quotas of teams follow from the memory: one namespace may have about 65 000 schedules in 1Gi (docs/reference/sharing.md).
resources:
  requests: {cpu: 250m, memory: 1Gi}
updateStrategy: {}             # {rollingUpdate: {partition: 2}}: only belfry-2 and later get what is new

# For clients and executors.
service:
  type: ClusterIP
  annotations: {}
security:
  keySecret: ""                # your own Secret with the file cluster.key; then the chart makes no key
  executorSecret: ""           # your own Secret with the executors' token under `token`; then the chart makes no account
  migrating: false             # also takes callers without a token, until they have theirs
  issuers: []                  # identity providers, with the keys of docs/logins.md: [{name: company, url: …, audience: belfry, sso: true}]
  issuerSecret: ""             # a Secret with their files, which appear in /etc/belfry-issuers
# With `secure`, or with a key and hosts, the dashboard has a Service. It speaks TLS.
dashboard:
  hosts: []                    # the names by which browsers reach it: [belfry.example.com]
  ingress:
    enabled: false
    className: ""
    annotations: {}
    tlsSecret: ""              # a Secret with the certificate for the hosts; without one, the controller's own
# A CronJob saves snapshots to a claim that you have made in the namespace of the release.
backup:
  claim: ""
  schedule: "17 2 * * *"       # in UTC
  keep: 7                      # snapshots
  restore: ""                  # `newest`, or the name of a file: restores it in place of running the nodes
  restorePaused: false         # the restored cluster starts no run until `belfry cluster resume`
# A CronJob exports ended runs and the audit to a claim that you have made in the namespace of the release: docs/history.md.
archive:
  claim: ""
  schedule: "*/5 * * * *"      # in UTC
  name: history                # in `belfry archive list`. It belongs to the claim: change both or neither
# Belfry itself may reach port 7400, namespaces with the label belfry/client, and pods of this namespace with that label.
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
  namespaces: []               # where it may create Jobs: [shop, billing]. Without any, and without `secure`: in its own
  serviceAccountName: ""       # one that has the rights already; then the chart makes no roles
  admissionPolicy: false       # refuses a CronJob that has belfry/adopt: "true" and is not suspended. Needs Kubernetes 1.30
  signingKeys: {}              # for signed HTTP requests, a Secret of keys for each namespace: {billing: billing-keys}. See docs/http.md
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
  schedules:                   # metrics of single schedules, with or without the operator: docs/monitoring.md
    selector: ""               # by their labels; belfry/cronjob selects the adopted CronJobs
    max: null                  # the nodes' default is 1000
  serviceMonitor:
    enabled: false
    labels: {}                 # by which your Prometheus chooses
    interval: 30s
  prometheusRule:
    enabled: false
    labels: {}
    docsUrl: ""                # the address of your copy of docs/: it makes a link of each alert's runbook
    dashboardUrl: ""           # the address of Belfry's dashboard, for the annotation `dashboard` of each alert
