{{- $name := include "belfry.fullname" . }}
{{- /* An upgrade with --reuse-values may have the claim alone. */}}
{{- $backup := merge (dict) (.Values.backup | default dict) (dict "schedule" "17 2 * * *" "keep" 7) }}
{{- if $backup.restore }}
{{- $claim := required "backup.restore needs backup.claim, the claim with the snapshots" $backup.claim }}
{{- $file := ternary "/backup" (printf "/backup/%s" $backup.restore) (eq $backup.restore "newest") }}
{{- $host := printf "%s-0.%s-peers.%s.svc" $name $name .Release.Namespace }}
{{- $args := list "cluster" "snapshot" "restore" $file "--data=/data" "--node-id=1" (printf "--api=%s:7400" $host) (printf "--peer=%s:7401" $host) }}
# The volume of the first node. It stays when the value is taken back.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $name }}-0
  namespace: {{ .Release.Namespace }}
  labels: {{- include "belfry.selector" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/compare-options: IgnoreExtraneous
spec: {{- include "belfry.claimSpec" . | nindent 2 }}
---
# It fails, and changes nothing, if that volume has data.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore
  namespace: {{ .Release.Namespace }}
  labels: {{- include "belfry.labels" . | nindent 4 }}
spec:
  backoffLimit: 0
  template: {{- include "belfry.commandPod" (dict "root" . "component" "restore" "restart" "Never" "args" $args "claims" (dict "/backup" $claim "/data" (printf "data-%s-0" $name))) | nindent 4 }}
{{- else if $backup.claim }}
{{- $args := list "cluster" "snapshot" "save" "/backup" (printf "--keep=%d" (int $backup.keep)) }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name | trunc 45 | trimSuffix "-" }}-backup
  namespace: {{ .Release.Namespace }}
  labels: {{- include "belfry.labels" . | nindent 4 }}
spec:
  schedule: {{ quote $backup.schedule }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A Job that hangs would hold up all later ones.
      activeDeadlineSeconds: 3600
      template: {{- include "belfry.commandPod" (dict "root" . "component" "backup" "restart" "Never" "args" $args "claims" (dict "/backup" $backup.claim)) | nindent 8 }}
{{- end }}
