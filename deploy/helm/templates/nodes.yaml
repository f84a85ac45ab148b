{{- $name := include "belfry.fullname" . }}
{{- $selector := printf "%s\napp.kubernetes.io/component: node" (include "belfry.selector" .) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "belfry.labels" . | nindent 4 }}
    app.kubernetes.io/component: node
  annotations:
    belfry/rollout: {{ include "belfry.rollout" . | quote }}
spec:
  replicas: {{ if include "belfry.restore" . }}0{{ else }}{{ .Values.replicaCount }}{{ end }}
  serviceName: {{ $name }}-peers
  # The first nodes wait for each other, so they start together. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  {{- /* Server-side apply removes only what the chart has set. Kubernetes' own partition would stay, and forbid OnDelete. */}}
  {{- $strategy := deepCopy (.Values.updateStrategy | default dict) }}
  {{- if eq (toString $strategy.type) "OnDelete" }}
  updateStrategy: {type: OnDelete}
  {{- else }}
  updateStrategy: {{- toYaml (merge $strategy (dict "type" "RollingUpdate" "rollingUpdate" (dict "partition" 0))) | nindent 4 }}
  {{- end }}
  {{- with .Values.persistence.retentionPolicy }}
  {{- /* A restore scales to 0, and that must delete no volume. */}}
  persistentVolumeClaimRetentionPolicy: {{- toYaml (merge (ternary (dict "whenScaled" "Retain") (dict) (not (empty (include "belfry.restore" $)))) .) | nindent 4 }}
  {{- end }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template: {{- include "belfry.nodePod" . }}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {{- include "belfry.selector" . | nindent 10 }}
      spec: {{- include "belfry.claimSpec" . | nindent 8 }}
{{- if .Values.podDisruptionBudget.enabled }}
---
# One node at a time may be evicted: the others hold the quorum. A pod that is not ready never keeps a machine from being drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "belfry.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- $selector | nindent 6 }}
{{- end }}
