# `helm test`: the Service leads to a cluster whose members are the pods, and all of them vote and answer.
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" "helm.sh/hook-output-log-policy" "hook-failed" }}
{{- $metadata := dict "name" (printf "%s-test" (include "belfry.fullname" .)) "namespace" .Release.Namespace "annotations" $hook }}
apiVersion: v1
kind: Pod
{{ include "belfry.commandPod" (dict "root" . "component" "test" "restart" "Never" "metadata" $metadata "args" (list "cluster" "members" (printf "--expect=%d" (int .Values.replicaCount)))) }}
