{{- if .Values.executor.admissionPolicy }}
{{- $name := printf "%s.%s" (include "belfry.fullname" .) .Release.Namespace }}
# Belfry adopts only suspended CronJobs. This tells an author at once, and not by an event.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "belfry.labels" . | nindent 4 }}
spec:
  matchConstraints:
    namespaceSelector:
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: In, values: {{ include "belfry.jobNamespaces" . }}}
    resourceRules: [{apiGroups: [batch], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [cronjobs]}]
  validations:
    - expression: "object.metadata.?annotations[?'belfry/adopt'].orValue('') != 'true' || object.spec.suspend"
      message: 'a CronJob with the annotation belfry/adopt: "true" needs suspend: true'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{- include "belfry.labels" . | nindent 4 }}
spec: {policyName: {{ $name }}, validationActions: [Deny]}
{{- end }}
