{{- /*
Runs before anything else changes: makes the cluster key if it is missing, and removes the members of pods that will go.
It fails if the change is unsafe: see `belfry kubernetes prepare`.
An upgrade with --reuse-values may lack `removeMembers`, which then counts as true.
*/}}
{{- $name := include "belfry.fullname" . }}
{{- $args := list }}
{{- $rules := list }}
{{- $events := "pre-upgrade,pre-rollback" }}
{{- $makesKey := and (include "belfry.secure" .) (not .Values.security.keySecret) }}
{{- if $makesKey }}
{{- $key := include "belfry.keySecret" . }}
{{- $events = printf "pre-install,%s" $events }}
{{- $args = append $args (printf "--key-secret=%s" $key) }}
{{- $rules = append $rules (dict "apiGroups" (list "") "resources" (list "secrets") "verbs" (list "create")) }}
{{- end }}
{{- if ne (toString .Values.removeMembers) "false" }}
{{- $args = append $args (printf "--replicas=%d" (int .Values.replicaCount)) }}
{{- end }}
{{- if include "belfry.restore" . }}
{{- $args = append $args "--restore" }}
{{- end }}
{{- if and (include "belfry.keySecret" .) (not .Values.security.migrating) }}
{{- $args = append $args "--needs-tokens" }}
{{- end }}
{{- if and (ne (toString (.Values.updateStrategy | default dict).type) "OnDelete") (not (include "belfry.restore" .)) }}
{{- $args = append $args (printf "--rollout=%s" (include "belfry.rollout" .)) }}
{{- end }}
{{- $args = append $args (printf "--stateful-set=%s" $name) }}
{{- $rules = append $rules (dict "apiGroups" (list "apps") "resources" (list "statefulsets") "resourceNames" (list $name) "verbs" (list "get")) }}
{{- $hook := dict "helm.sh/hook" $events "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $account := printf "%s-hook" $name }}
{{- $pod := include "belfry.commandPod" (dict "root" . "component" "hook" "restart" "Never" "account" $account "keyIsOptional" true "args" (concat (list "kubernetes" "prepare") $args)) }}
{{ include "belfry.rights" (dict "root" . "name" $account "rules" $rules "annotations" (merge (dict "helm.sh/hook-weight" "-1") $hook)) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  # The pod of a Job cannot be changed, so another pod gets another name.
  name: {{ $name }}-hook-{{ sha256sum $pod | trunc 6 }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "belfry.labels" . | nindent 4 }}
    app.kubernetes.io/component: hook
  annotations:
    {{- toYaml $hook | nindent 4 }}
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # A Job that is left over must not remove members later, when the release has another number.
  backoffLimit: 0
  activeDeadlineSeconds: 280
  ttlSecondsAfterFinished: 86400
  template: {{- $pod | nindent 4 }}
