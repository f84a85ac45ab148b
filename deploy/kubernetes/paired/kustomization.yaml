# Takes the executors' rights in Belfry's own namespace away, where a Job could read the cluster key.
# Give the executors `--pair-namespace=NAME` and the base `../rights` for each namespace of Jobs, as ../kustomization.yaml shows.
# If you add this component to a running installation, delete the Role `belfry-executor` in Belfry's namespace.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {group: rbac.authorization.k8s.io, labelSelector: app.kubernetes.io/name=belfry}
    patch: |
      {$patch: delete, apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: belfry-executor}}
