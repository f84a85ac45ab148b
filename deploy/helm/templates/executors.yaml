{{- if .Values.executor.enabled }}
{{- $name := include "belfry.fullname" . }}
{{- $account := include "belfry.executorAccount" . }}
{{- $selector := printf "%s\napp.kubernetes.io/component: executor" (include "belfry.selector" .) }}
{{- $token := include "belfry.tokenSecret" . }}
{{- $namespaces := include "belfry.jobNamespaces" . | fromJsonArray }}
{{- with .Values.executor }}
{{- if and (include "belfry.secure" $) $.Values.security.migrating (not .namespaces) }}
{{- fail "security.migrating needs executor.namespaces, because a key moves Jobs out of the namespace of this release: see \"Add a key to a running installation\" in the manual" }}
{{- end }}
{{- if and (include "belfry.secure" $) (has $.Release.Namespace $namespaces) }}
{{- fail (printf "the executors would make Jobs (executor.namespaces) in %s, the namespace of this release, where a Job could read the cluster key: install Belfry into a namespace of its own" $.Release.Namespace) }}
{{- end }}
{{- if and .signingKeys (has $.Release.Namespace $namespaces) }}
{{- fail (printf "executor.signingKeys needs executor.namespaces without %s, the namespace of this release, where a Job could read the keys" $.Release.Namespace) }}
{{- end }}
{{- range $namespace, $_ := .signingKeys }}
{{- if and (include "belfry.secure" $) (not (has $namespace $namespaces)) }}
{{- fail (printf "executor.signingKeys has %s, whose runs the executors do not take: add it to executor.namespaces" $namespace) }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-executor
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "belfry.labels" $ | nindent 4 }}
    app.kubernetes.io/component: executor
spec:
  replicas: {{ .replicaCount }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- $selector | nindent 8 }}
        {{- with .podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $account }}
      enableServiceLinks: false
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      {{- with include "belfry.placement" . | trim }}
      {{- nindent 6 . }}
      {{- end }}
      containers:
        - name: executor
          image: {{ include "belfry.image" $ }}
          {{- with $.Values.image.pullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          args:
            - executor
            - --jobs
            - --pool={{ .pool }}
            - --slots={{ int .slots }}
            - --metrics=0.0.0.0:7402
            {{- range ternary $namespaces .namespaces (eq (include "belfry.secure" $) "true") }}
            - --{{ if (include "belfry.secure" $) }}pair{{ else }}kube{{ end }}-namespace={{ . }}
            {{- end }}
            {{- if .signingKeys }}
            - --signing-keys=/etc/belfry-signing-keys
            {{- end }}
            {{- with .extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            - {name: BELFRY_ENDPOINT, value: "{{ $name }}:7400"}
            {{- with $.Values.security.executorSecret }}
            - {name: BELFRY_TOKEN, valueFrom: {secretKeyRef: {name: {{ . }}, key: token}}}
            {{- end }}
            {{- if $token }}
            - {name: BELFRY_TOKEN_FILE, value: /etc/belfry-token/token}
            {{- end }}
          ports:
            - {name: admin, containerPort: 7402}
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            timeoutSeconds: 5
            failureThreshold: 6
          # Ready: connected to the cluster, and not draining. So a rollout stops at executors that the cluster refuses.
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 2
            timeoutSeconds: 5
          resources: {{- toYaml .resources | nindent 12 }}
          securityContext: {{- include "belfry.containerSecurity" $ | nindent 12 }}
      {{- if or $token .signingKeys }}
          volumeMounts:
            {{- if $token }}
            - {name: token, mountPath: /etc/belfry-token}
            {{- end }}
            {{- range $namespace, $_ := .signingKeys }}
            - {name: keys-{{ sha256sum $namespace | trunc 8 }}, mountPath: "/etc/belfry-signing-keys/{{ $namespace }}"}
            {{- end }}
      # The pods wait for these Secrets at the first installation. A new token or key reaches them without a restart.
      volumes:
        {{- if $token }}
        - {name: token, secret: {secretName: {{ $token }}}}
        {{- end }}
        {{- range $namespace, $secret := .signingKeys }}
        - {name: keys-{{ sha256sum $namespace | trunc 8 }}, secret: {secretName: {{ quote $secret }}}}
        {{- end }}
      {{- end }}
{{- if not .serviceAccountName }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $account }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "belfry.labels" $ | nindent 4 }}
{{- range $namespaces }}
---
# What the executors may do, in one namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $account }}
  namespace: {{ . }}
  labels: {{- include "belfry.labels" $ | nindent 4 }}
rules:
  - {apiGroups: [batch], resources: [jobs], verbs: [create, get, list, watch, patch, delete]}
  - {apiGroups: [""], resources: [pods], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [pods/log], verbs: [get]}
  - {apiGroups: [""], resources: [events], verbs: [create, list, watch]}
  - {apiGroups: [batch], resources: [cronjobs], verbs: [get, list, watch]}
  - {apiGroups: [batch], resources: [cronjobs/status], verbs: [patch]}
  - {apiGroups: [batch], resources: [cronjobs/finalizers], verbs: [update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $account }}
  namespace: {{ . }}
  labels: {{- include "belfry.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $account }}}
subjects:
  - {kind: ServiceAccount, name: {{ $account }}, namespace: {{ $.Release.Namespace }}}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
