{{- $name := include "belfry.fullname" . }}
{{- $selector := printf "%s\napp.kubernetes.io/component: node" (include "belfry.selector" .) }}
{{- $protocol := ternary "https" "kubernetes.io/h2c" (ne (include "belfry.keySecret" .) "") }}
# For clients and executors: any node that is ready. Nodes pass calls on to the leader.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "belfry.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- $selector | nindent 4 }}
  ports:
    - {name: api, port: 7400, targetPort: api, appProtocol: {{ $protocol }}}
---
# Gives each node a name. Nodes find each other by it before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "belfry.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- $selector | nindent 4 }}
  ports:
    - {name: api, port: 7400, targetPort: api, appProtocol: {{ $protocol }}}
    - {name: peer, port: 7401, targetPort: peer, appProtocol: {{ $protocol }}}
    - {name: admin, port: 7402, targetPort: admin, appProtocol: http}
{{- if .Values.networkPolicy.enabled }}
---
# Without a cluster key nobody is asked who they are, so this says who may reach the API: Belfry itself, namespaces with the
# label belfry/client, and pods of this namespace with that label.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "belfry.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- $selector | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7400}{{ if include "belfry.dashboardHosts" . }}, {port: 7403}{{ end }}]
      from:
        - podSelector:
            matchLabels: {{- include "belfry.selector" . | nindent 14 }}
        - podSelector: {matchExpressions: [{key: belfry/client, operator: Exists}]}
        - namespaceSelector: {matchExpressions: [{key: belfry/client, operator: Exists}]}
        {{- with .Values.networkPolicy.from }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    - ports: [{port: 7401}]
      from:
        - podSelector:
            matchLabels: {{- $selector | nindent 14 }}
    # Health and metrics.
    - ports: [{port: 7402}]
{{- end }}
