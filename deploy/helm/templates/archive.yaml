{{- /* An upgrade with --reuse-values may have the claim alone. */}}
{{- $archive := merge (dict) (.Values.archive | default dict) (dict "schedule" "*/5 * * * *" "name" "history") }}
{{- /* No node answers during a restore. */}}
{{- if and $archive.claim (not (include "belfry.restore" .)) }}
{{- $args := list "archive" "export" "/archive" (printf "--name=%s" $archive.name) }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "belfry.fullname" . | trunc 44 | trimSuffix "-" }}-archive
  namespace: {{ .Release.Namespace }}
  labels: {{- include "belfry.labels" . | nindent 4 }}
spec:
  schedule: {{ quote $archive.schedule }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # The next Job continues an export that has failed or was cut short.
      backoffLimit: 0
      activeDeadlineSeconds: 3600
      template: {{- include "belfry.commandPod" (dict "root" . "component" "archive" "restart" "Never" "args" $args "claims" (dict "/archive" $archive.claim)) | nindent 8 }}
{{- end }}
