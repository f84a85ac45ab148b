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

{{- /* The names of the dashboard, as a list. Empty if it is not served. An upgrade with --reuse-values has no section `dashboard`. */}}
{{- define "belfry.dashboardHosts" -}}
{{- with (.Values.dashboard | default dict).hosts }}
{{- if not $.Values.security.keySecret }}
{{- fail "dashboard.hosts needs a cluster key: set security.keySecret" }}
{{- end }}
{{- toJson . }}
{{- end }}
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
