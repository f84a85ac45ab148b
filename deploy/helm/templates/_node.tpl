{{- /* A digest of all that makes Kubernetes restart the nodes. The hook compares it with that of the StatefulSet. */}}
{{- define "belfry.rollout" -}}
{{ print (include "belfry.nodePod" .) (toJson .Values.updateStrategy) | sha256sum | trunc 16 }}
{{- end }}

{{- /* The pod of a node, as the template of the StatefulSet. */}}
{{- define "belfry.nodePod" }}
{{- $name := include "belfry.fullname" . }}
{{- $selector := printf "%s\napp.kubernetes.io/component: node" (include "belfry.selector" .) }}
{{- $key := include "belfry.keySecret" . }}
    metadata:
      labels:
        {{- $selector | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/config: {{ include "belfry.nodeToml" . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # A node hands leadership over and drains within seconds.
      terminationGracePeriodSeconds: 30
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with include "belfry.placement" .Values | trim }}
      {{- nindent 6 . }}
      {{- end }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- $selector | nindent 14 }}
        {{- end }}
        {{- end }}
      containers:
        - name: belfry
          image: {{ include "belfry.image" . }}
          {{- with .Values.image.pullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          args: [node, --config, /etc/belfry/node.toml]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: BELFRY_NODE__HOST, value: $(POD).{{ $name }}-peers.$(NAMESPACE).svc}
            {{- if not (((.Values.resources | default dict).limits | default dict).memory) }}
            # Quotas follow from the memory. A node finds a limit by itself.
            - {name: BELFRY_MEMORY_BYTES, valueFrom: {resourceFieldRef: {resource: requests.memory, divisor: "1"}}}
            {{- end }}
            {{- if $key }}
            - {name: BELFRY_SECURITY__KEY_FILE, value: /etc/belfry-key/cluster.key}
            # For commands that are given by `kubectl exec`.
            - {name: BELFRY_KEY_FILE, value: /etc/belfry-key/cluster.key}
            {{- if .Values.security.migrating }}
            - {name: BELFRY_SECURITY__MIGRATING, value: "true"}
            {{- end }}
            {{- else }}
            - {name: BELFRY_SECURITY__INSECURE, value: "true"}
            {{- end }}
            {{- if .Values.holdFeatureLevel }}
            # Not the key in node.toml, which an older image would refuse.
            - {name: BELFRY_HOLD_FEATURE_LEVEL, value: "true"}
            {{- end }}
            {{- with include "belfry.dashboardHosts" . }}
            - {name: BELFRY_LISTEN__WEB, value: "0.0.0.0:7403"}
            - {name: BELFRY_WEB__HOSTS, value: {{ quote . }}}
            {{- end }}
            {{- with (.Values.metrics.schedules | default dict).selector }}
            - {name: BELFRY_METRICS__SCHEDULE_SELECTOR, value: {{ quote . }}}
            {{- end }}
            {{- with (.Values.metrics.schedules | default dict).max }}
            - {name: BELFRY_METRICS__SCHEDULES_MAX, value: {{ int . | quote }}}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: api, containerPort: 7400}
            - {name: peer, containerPort: 7401}
            - {name: admin, containerPort: 7402}
            {{- if include "belfry.dashboardHosts" . }}
            - {name: web, containerPort: 7403}
            {{- end }}
          # The state is read from disk first: up to ten minutes.
          startupProbe:
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 2
            failureThreshold: 300
          # Does not depend on the other nodes: restarting a node because others are away makes it worse.
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 2
            timeoutSeconds: 5
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- include "belfry.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/belfry}
            - {name: data, mountPath: /var/lib/belfry}
            {{- if $key }}
            - {name: key, mountPath: /etc/belfry-key}
            {{- end }}
            {{- if .Values.security.issuerSecret }}
            - {name: issuers, mountPath: /etc/belfry-issuers}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        {{- with $key }}
        - {name: key, secret: {secretName: {{ . }}, defaultMode: 0440}}
        {{- end }}
        {{- with .Values.security.issuerSecret }}
        - {name: issuers, secret: {secretName: {{ . }}, defaultMode: 0440}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
