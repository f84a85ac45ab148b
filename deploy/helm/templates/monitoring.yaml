{{- $name := include "belfry.fullname" . }}
{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "belfry.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # So job is "belfry", as in the alerts.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "belfry.selector" $ | nindent 6 }}
  endpoints:
    - {port: admin, interval: {{ .interval }}}
{{- if $.Values.executor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}-executor
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "belfry.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # So job is "executor": the alerts count targets whose job begins with "belfry" as nodes.
  jobLabel: app.kubernetes.io/component
  selector:
    matchLabels:
      {{- include "belfry.selector" $ | nindent 6 }}
      app.kubernetes.io/component: executor
  podMetricsEndpoints:
    - {port: admin, interval: {{ .interval }}}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.metrics.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "belfry.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- $rules := $.Files.Get "files/alerts.yaml" }}
{{- with .docsUrl }}
{{- $rules = $rules | replace "runbook: docs/" (printf "runbook: %s/" (trimSuffix "/" .)) }}
{{- end }}
{{- with .dashboardUrl }}
{{- $rules = $rules | replace "          runbook: " (printf "          dashboard: %s\n          runbook: " (quote .)) }}
{{- end }}
spec: {{- $rules | nindent 2 }}
{{- end }}
{{- end }}
