# In place of `insecure`, while a running cluster gets its key: the nodes also take nodes and callers that have none yet.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: belfry}
      spec:
        template:
          spec:
            containers:
              - name: belfry
                env:
                  - {name: BELFRY_SECURITY__MIGRATING, value: "true"}
