{{- $name := printf "%s-dashboard" (include "belfry.fullname" .) }}
{{- $dashboard := .Values.dashboard | default dict }}
{{- if include "belfry.dashboardHosts" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "belfry.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "belfry.selector" . | nindent 4 }}
    app.kubernetes.io/component: node
  ports:
    # Some ingress controllers choose TLS by the name of the port.
    - {name: https, port: 7403, targetPort: web, appProtocol: https}
{{- end }}
{{- with $dashboard.ingress }}
{{- if .enabled }}
{{- if not $dashboard.hosts }}
{{- fail "dashboard.ingress needs dashboard.hosts, the names by which browsers reach the dashboard" }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "belfry.labels" $ | nindent 4 }}
  annotations: {{- merge (dict) (.annotations | default dict) (dict "nginx.ingress.kubernetes.io/backend-protocol" "HTTPS") | toYaml | nindent 4 }}
spec:
  {{- with .className }}
  ingressClassName: {{ . }}
  {{- end }}
  tls:
    - hosts: {{ toJson $dashboard.hosts }}
      {{- with .tlsSecret }}
      secretName: {{ . }}
      {{- end }}
  rules:
    {{- range $dashboard.hosts }}
    - host: {{ quote . }}
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: {{ $name }}, port: {name: https}}}}
    {{- end }}
{{- end }}
{{- end }}
