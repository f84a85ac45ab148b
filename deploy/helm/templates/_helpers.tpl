{{- define "belfry.fullname" -}}
{{- $name := ternary .Release.Name (printf "%s-belfry" .Release.Name) (contains "belfry" .Release.Name) }}
{{- .Values.fullnameOverride | default $name | trunc 50 | trimSuffix "-" }}
{{- end }}

{{- define "belfry.selector" -}}
app.kubernetes.io/name: belfry
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "belfry.labels" -}}
{{ include "belfry.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- define "belfry.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "belfry.executorAccount" -}}
{{ .Values.executor.serviceAccountName | default (printf "%s-executor" (include "belfry.fullname" .)) }}
{{- end }}

{{- /* At most three nodes make the cluster, so that the list stays as it is when there are more. */}}
{{- define "belfry.nodeToml" -}}
{{- if regexMatch "(?m)^\\s*\\[(node|cluster)\\]" .Values.config }}
{{- fail "config: the chart writes the sections [node] and [cluster]. Set their keys in extraEnv, such as BELFRY_CLUSTER__NAME" }}
{{- end }}
{{- /* A node refuses an unknown key only once it has been restarted with it. */}}
{{- if or (regexMatch `(?m)^\s*(\[\[?\s*)?webhooks\s*[.=\]]` .Values.config) (contains "BELFRY_WEBHOOKS__" (toJson .Values.extraEnv)) }}
{{- fail "config, extraEnv: unknown section [webhooks]. Remove it, and send alerts through a channel: `belfry channel set NAME --webhook URL --all-namespaces --every-run failed`" }}
{{- end }}
{{- $name := include "belfry.fullname" . }}
{{- $join := list }}
{{- range until (min 3 .Values.replicaCount | int) }}
{{- $join = append $join (printf "\"%s-%d.%s-peers:7401\"" $name . $name) }}
{{- end -}}
# Every key: docs/configuration.md. A change restarts the nodes, one at a time.
[node]
data = "/var/lib/belfry"

# The nodes that make the cluster at its first start. Later ones ask them to let them in, so the list stays as it is when you scale.
[cluster]
name = "{{ $name }}"
bootstrap = true
join = [{{ join ", " $join }}]
{{- with .Values.config }}

{{ trim . }}
{{- end }}
{{- range .Values.security.issuers }}

[[security.issuers]]
{{- range $key, $value := . }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Not empty if the chart makes the key and the executors' account. */}}
{{- define "belfry.secure" -}}
{{ if and .Values.secure (not .Values.security.insecure) }}true{{ end }}
{{- end }}

{{- /* The Secret with the cluster key. Empty if the cluster has no key. */}}
{{- define "belfry.keySecret" -}}
{{- $secret := .Values.security.keySecret | default (ternary (printf "%s-key" (include "belfry.fullname" .)) "" (eq (include "belfry.secure" .) "true")) }}
{{- if and $secret .Values.security.insecure }}
{{- fail "security.insecure cannot be combined with security.keySecret: leave one of the two out" }}
{{- end }}
{{- if not (or $secret .Values.security.insecure) }}
{{- fail "secure=false leaves the cluster without a key. Either set secure=true, and security.migrating=true until the callers of a running cluster have tokens, or set security.insecure=true, which lets everybody who reaches port 7400 run any pod" }}
{{- end }}
{{- $secret }}
{{- end }}

{{- /* The namespaces in which the executors make Jobs, as a list. With `secure`, never that of the key. */}}
{{- define "belfry.jobNamespaces" -}}
{{ .Values.executor.namespaces | default (list (ternary "default" .Release.Namespace (eq (include "belfry.secure" .) "true"))) | toJson }}
{{- end }}

{{- /* The Secret into which the chart puts the executors' token. Empty if the chart makes no token. */}}
{{- define "belfry.tokenSecret" -}}
{{- if and (include "belfry.secure" .) .Values.executor.enabled (not .Values.security.executorSecret) }}
{{- include "belfry.fullname" . }}-executor-token
{{- end }}
{{- end }}

{{- /* The names of the dashboard, as a list. Empty if it is not served. An upgrade with --reuse-values lacks newer sections. */}}
{{- define "belfry.dashboardHosts" -}}
{{- $hosts := (.Values.dashboard | default dict).hosts | default list }}
{{- if and $hosts (not (include "belfry.keySecret" .)) }}
{{- fail "dashboard.hosts needs a cluster key: leave security.insecure out" }}
{{- end }}
{{- if or $hosts (include "belfry.secure" .) }}
{{- $service := printf "%s-dashboard" (include "belfry.fullname" .) }}
{{- concat $hosts (list $service (printf "%s.%s" $service .Release.Namespace) (printf "%s.%s.svc" $service .Release.Namespace)) | toJson }}
{{- end }}
{{- end }}

{{- /* The snapshot to restore. While there is one, no node runs. */}}
{{- define "belfry.restore" -}}
{{ (.Values.backup | default dict).restore | default "" }}
{{- end }}

{{- define "belfry.claimSpec" -}}
accessModes: [{{ .Values.persistence.accessMode }}]
{{- with .Values.persistence.storageClass }}
storageClassName: {{ . }}
{{- end }}
resources:
  requests: {storage: {{ .Values.persistence.size }}}
{{- end }}

{{- /*
The metadata and spec of a pod that runs one command of belfry, with the cluster key if there is one.
It takes `root`, `component`, `args` and `restart`, and optionally `metadata`, `account`, `keyIsOptional` and `claims` (folder: claim).
A backup and a restore read a whole snapshot, so they request the resources of a node.
*/}}
{{- define "belfry.commandPod" -}}
{{- $values := .root.Values }}
{{- $key := include "belfry.keySecret" .root -}}
metadata:
  {{- with .metadata }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  labels:
    {{- include "belfry.selector" .root | nindent 4 }}
    app.kubernetes.io/component: {{ .component }}
    {{- with $values.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  restartPolicy: {{ .restart }}
  {{- with .account }}
  serviceAccountName: {{ . }}
  {{- else }}
  automountServiceAccountToken: false
  {{- end }}
  enableServiceLinks: false
  {{- with $values.imagePullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  securityContext: {{- toYaml $values.podSecurityContext | nindent 4 }}
  {{- /* Without the nodes' affinity, which usually keeps pods away from the machines of the nodes. */}}
  {{- with include "belfry.placement" (omit $values "affinity") | trim }}
  {{- nindent 2 . }}
  {{- end }}
  containers:
    - name: {{ .component }}
      image: {{ include "belfry.image" .root }}
      {{- with $values.image.pullPolicy }}
      imagePullPolicy: {{ . }}
      {{- end }}
      args: {{ toJson .args }}
      env:
        - {name: BELFRY_ENDPOINT, value: "{{ include "belfry.fullname" .root }}:7400"}
        {{- if $key }}
        - {name: BELFRY_KEY_FILE, value: /etc/belfry-key/cluster.key}
        {{- end }}
      terminationMessagePolicy: FallbackToLogsOnError
      resources: {{- toYaml (ternary $values.resources $values.executor.resources (has .component (list "backup" "restore"))) | nindent 8 }}
      securityContext: {{- include "belfry.containerSecurity" . | nindent 8 }}
      {{- if or $key .claims }}
      volumeMounts:
        {{- if $key }}
        - {name: key, mountPath: /etc/belfry-key}
        {{- end }}
        {{- range $folder, $claim := .claims }}
        - {name: {{ base $folder }}, mountPath: {{ $folder }}}
        {{- end }}
  volumes:
    {{- if $key }}
    - {name: key, secret: {secretName: {{ $key }}, defaultMode: 0440, optional: {{ not (not .keyIsOptional) }}}}
    {{- end }}
    {{- range $folder, $claim := .claims }}
    - {name: {{ base $folder }}, persistentVolumeClaim: {claimName: {{ $claim }}}}
    {{- end }}
      {{- end }}
{{- end }}

{{- /* A service account with a Role in the namespace of the release. It takes `root`, `name` and `rules`, and optionally `annotations`. */}}
{{- define "belfry.rights" -}}
{{- $metadata := dict "name" .name "namespace" .root.Release.Namespace "labels" (include "belfry.labels" .root | fromYaml) }}
{{- with .annotations }}
{{- $_ := set $metadata "annotations" . }}
{{- end -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- toYaml $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- toYaml $metadata | nindent 2 }}
rules: {{- toYaml .rules | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .name }}}
subjects:
  - {kind: ServiceAccount, name: {{ .name }}, namespace: {{ .root.Release.Namespace }}}
{{- end }}

{{- /* Where the pods of nodes, or of executors, may run. */}}
{{- define "belfry.placement" -}}
{{- range $key := list "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
{{- with get $ $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "belfry.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}
