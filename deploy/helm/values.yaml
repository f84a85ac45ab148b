# Build the image with deploy/image/build.sh and push it to a registry that your machines reach.
# The image trusts the certificate authorities of the machine that built it. Mount others with extraVolumes, and set SSL_CERT_FILE in extraEnv.
# Its program is static, and looks up names only in /etc/passwd, /etc/group, /etc/hosts and DNS.
image:
  repository: belfry
  tag: ""                      # the version of the chart
  pullPolicy: ""               # Always, where a tag is pushed again
imagePullSecrets: []           # [{name: SECRET}]
fullnameOverride: ""           # the name of the release

# Argo CD and `helm template`: the output is deterministic, and contains no Secret. Your tool must run Helm's hooks first.
# It must also prune, because each change to the executors' account creates a new Job. To run that Job again, delete it and sync.

# Makes a cluster key and the executors' account and token, and lets a schedule make Jobs in its own namespace alone.
# With `false`, bring your own security.keySecret and security.executorSecret, or state security.insecure.
# The key is in the Secret belfry-key, and executors never get it. Their account belfry-executor may execute executor.pool and edit
# executor.namespaces. Each upgrade resets those rights, and keeps a valid token in the Secret belfry-executor-token.
# - To replace the token, revoke it and run `helm upgrade`. A new token takes up to two minutes to reach the pods.
# - The token never expires. If you set security.token_lifetime_max, supply your own in security.executorSecret.
# - To change the key (docs/security.md), update the Secret each time the key file changes. `helm upgrade` renews the executors' token.
# - If a later upgrade takes the key away, the rollout stops at belfry-2. Use `helm rollback`.
secure: true

# Nodes. Three survive the loss of one, five of two.
replicaCount: 3
# A hook removes the members of the pods that a smaller number takes away, also in a `helm rollback`.
# - Without a leader, or with most remaining nodes down, it fails the upgrade and changes nothing.
#   `kubectl logs -l app.kubernetes.io/component=hook` shows why.
# - If Helm stops after the hook, the removed nodes stay up but are not ready. Repeat the command, or delete their pods so that they rejoin.
# - `kubectl scale`, --no-hooks and `false` skip it. The missing pods remain members until it next runs. If they are half of the cluster
#   or more, nothing runs until you scale up. After `kubectl scale`, Helm 4 needs --force-conflicts.
removeMembers: true
# After an upgrade, `helm rollback` works until `belfry cluster raise-level`: docs/kubernetes.md. A new installation is not held.
# - Set it in the upgrade that brings the new image, or before. Without it, the level rises seconds after the last pod is ready.
# - A rollback needs the old image under its old tag. After further upgrades, name the old release's last revision from `helm history`.
# - A rollback after `raise-level` is refused. One to 0.4.0 stops at belfry-2, and the other nodes go on: roll back once more.
holdFeatureLevel: false
# More sections of node.toml, as in docs/configuration.md. The chart writes [node] and [cluster].
# If pods have only IPv6 addresses, set api = "[::]:7400", peer = "[::]:7401" and admin = "[::]:7402" in [listen] here,
# and BELFRY_LISTEN__WEB in extraEnv.
config: ""
persistence:
  size: 10Gi
  storageClass: ""             # the default of the cluster
  accessMode: ReadWriteOncePod # ReadWriteOnce where the storage does not know it
  retentionPolicy: {}          # {whenScaled: Delete}
# No limit of memory: all nodes hold the same state and would reach it together.
# With a key, the quotas of teams follow from the memory: one namespace may have about 65 000 schedules in 1Gi (docs/sharing.md).
resources:
  requests: {cpu: 250m, memory: 1Gi}
updateStrategy: {}             # {rollingUpdate: {partition: 2}}: only belfry-2 and later get what is new

# For clients and executors. Executors outside Kubernetes need the type LoadBalancer, and networkPolicy.from.
service:
  type: ClusterIP
  annotations: {}
security:
  keySecret: ""                # your own Secret with the file cluster.key; then the chart makes no key
  executorSecret: ""           # your own Secret with the executors' token under `token`; then the chart makes no account
  insecure: false              # runs without a key, whatever `secure` says: every program that reaches port 7400 may do everything
  migrating: false             # also takes callers without a token, until they have theirs
  issuers: []                  # identity providers, with the keys of docs/logins.md: [{name: company, url: …, audience: belfry, sso: true}]
  issuerSecret: ""             # a Secret with their files, which appear in /etc/belfry-issuers
# With `secure`, or with a key and hosts, the dashboard has the Service belfry-dashboard. It speaks TLS on port 7403.
dashboard:
  hosts: []                    # the names by which browsers reach it: [belfry.example.com]
  ingress:
    enabled: false
    className: ""
    annotations: {}            # the controller must reach the nodes by HTTPS; the chart arranges that for ingress-nginx
    tlsSecret: ""              # a Secret with the certificate for the hosts; without one, the controller's own
# A CronJob saves snapshots to a claim that you have made in the namespace of the release.
# `kubectl cp` cannot copy them, because the image has no tar. Belfry reports BACKUPS_STOPPED once the last one is two days old.
backup:
  claim: ""
  schedule: "17 2 * * *"       # in UTC
  keep: 7                      # snapshots
  restore: ""                  # `newest`, or the name of a file: restores it in place of running the nodes
# A CronJob exports ended runs and the audit to a claim that you have made in the namespace of the release: docs/history.md.
# It uses the cluster key, so the files also have the changes of accounts, pools and the cluster. Its pod requests executor.resources.
# To read the files, mount the claim in a pod that has the group podSecurityContext.fsGroup.
# If you replace the claim or turn the export off, run `belfry archive delete` for the old name, or retention keeps waiting for it.
archive:
  claim: ""
  schedule: "*/5 * * * *"      # in UTC
  name: history                # in `belfry archive list`. It belongs to the claim: change both or neither
# Belfry itself may reach port 7400, namespaces with the label belfry/client, and pods of this namespace with that label.
# Port forwards bypass the policy.
networkPolicy:
  enabled: true
  from: []                     # more of them: [{ipBlock: {cidr: 10.0.0.0/24}}]
podDisruptionBudget:
  enabled: true

# Under a service mesh, the chart's own Jobs need a native sidecar, or none.
podAnnotations: {}
podLabels: {}
podSecurityContext:
  runAsNonRoot: true
  fsGroup: 65532               # null on OpenShift
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
# An image that you build has one architecture. In a mixed cluster, select it by kubernetes.io/arch, here and for the executors.
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []  # over machines and zones, where there are several. To enforce that, give your own with DoNotSchedule
priorityClassName: ""
extraEnv: []                   # [{name: BELFRY_LOG__FORMAT, value: json}]
extraVolumes: []               # the password of the mail server, for example
extraVolumeMounts: []

# Executors that run each run as a Job of Kubernetes. Those that run commands live in your own images: docs/kubernetes.md.
executor:
  enabled: true
  replicaCount: 2
  pool: default                # with `secure`, another pool must be allowed for each namespace: docs/sharing.md
  slots: 100                   # Jobs at once, of each executor
  namespaces: []               # where it may create Jobs: [shop, billing]. Without any: in `default`, or without `secure` in its own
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
