{{- /*
Gives the executors their account and token once the nodes are up. The executors are not ready before that, so this cannot be a
post-install hook: `helm --wait` and Argo CD run those only when everything is ready.
*/}}
{{- $secret := include "belfry.tokenSecret" . }}
{{- if and $secret (not (include "belfry.restore" .)) }}
{{- $name := include "belfry.fullname" . }}
{{- $account := printf "%s-token" $name }}
{{- $args := list "kubernetes" "account" (printf "%s-executor" $name) (printf "--token-secret=%s" $secret) (printf "--execute=%s" .Values.executor.pool) (printf "--edit=%s" (join "," (include "belfry.jobNamespaces" . | fromJsonArray))) }}
{{- $pod := include "belfry.commandPod" (dict "root" . "component" "token" "restart" "OnFailure" "account" $account "args" $args) }}
{{- $secrets := dict "apiGroups" (list "") "resources" (list "secrets") }}
{{- $rules := list (merge (dict "verbs" (list "create")) $secrets) (merge (dict "verbs" (list "get" "patch") "resourceNames" (list $secret)) $secrets) }}
{{ include "belfry.rights" (dict "root" . "name" $account "rules" $rules) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  # Each upgrade by Helm, and each change of the pod, gives a new name and so another run.
  name: {{ $name }}-token-{{ print $pod .Release.Revision | sha256sum | trunc 6 }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "belfry.labels" . | nindent 4 }}
    app.kubernetes.io/component: token
spec:
  template: {{- $pod | nindent 4 }}
{{- end }}
