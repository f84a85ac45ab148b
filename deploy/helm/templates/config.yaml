apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "belfry.fullname" . }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "belfry.labels" . | nindent 4 }}
data:
  node.toml: |
    {{- include "belfry.nodeToml" . | nindent 4 }}
