# Every value that the defaults leave empty.
image: {repository: registry.example/belfry, tag: "1", pullPolicy: Always}
imagePullSecrets: [{name: registry}]
fullnameOverride: cron
secure: false
replicaCount: 5
holdFeatureLevel: true
config: |
  [log]
  format = "json"

  [traces]
  endpoint = "https://traces.example"
  headers_file = "/etc/traces/headers"
persistence:
  size: 20Gi
  storageClass: fast
  accessMode: ReadWriteOnce
  retentionPolicy: {whenScaled: Delete}
updateStrategy: {rollingUpdate: {partition: 2}}
service:
  type: LoadBalancer
  annotations: {example/internal: "true"}
security:
  keySecret: belfry-key
  executorSecret: belfry-executor
  migrating: true
  issuers:
    - {name: company, url: "https://login.example", audience: belfry, sso: true, scopes: [email, groups], client_secret_file: /etc/belfry-issuers/secret}
    - {name: github, url: "https://token.example", audience: belfry, lifetime_max: 1h}
  issuerSecret: belfry-issuers
dashboard:
  hosts: [belfry.example]
  ingress: {enabled: true, className: nginx, annotations: {example/note: text}, tlsSecret: belfry-tls}
backup: {claim: belfry-backup, schedule: "0 * * * *", keep: 24}
archive: {claim: belfry-archive, schedule: "* * * * *", name: books}
networkPolicy:
  from: [{ipBlock: {cidr: 10.0.0.0/24}}]
podAnnotations: {prometheus.io/scrape: "true", prometheus.io/port: "7402"}
podLabels: {team: platform}
nodeSelector: &selector {disk: ssd}
tolerations: &tolerations [{key: dedicated, operator: Equal, value: belfry, effect: NoSchedule}]
affinity: &affinity
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector: {matchLabels: {app.kubernetes.io/component: node}}
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: DoNotSchedule
    labelSelector: {matchLabels: {app.kubernetes.io/component: node}}
priorityClassName: important
extraEnv: [{name: BELFRY_RAFT__LOG_KEEP_MIB, value: "64"}]
extraVolumes: [{name: traces, secret: {secretName: traces}}]
extraVolumeMounts: [{name: traces, mountPath: /etc/traces}]
executor:
  namespaces: [shop, billing]
  signingKeys: {shop: shop-keys, billing: billing-keys}
  extraArgs: ["--label=zone=eu-1"]
  podAnnotations: {example/note: text}
  podLabels: {team: platform}
  nodeSelector: *selector
  tolerations: *tolerations
  affinity: *affinity
  priorityClassName: important
metrics:
  schedules: {selector: "belfry/cronjob,tier!=test", max: 2000}
  serviceMonitor: {enabled: true, labels: {release: prometheus}}
  prometheusRule:
    enabled: true
    labels: {release: prometheus}
    docsUrl: https://docs.example.com/belfry/
    dashboardUrl: https://belfry.example.com
