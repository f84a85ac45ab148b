# The rights of the executors in one namespace. Take it as a base for each namespace of Jobs, and set `namespace` there.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [role.yaml]
