apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: belfry-executor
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
  name: belfry-executor
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: belfry-executor}
subjects:
  - {kind: ServiceAccount, name: belfry-executor, namespace: belfry}
