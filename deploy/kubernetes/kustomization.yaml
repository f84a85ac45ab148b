# Three nodes of Belfry, and executors that run Kubernetes Jobs. docs/kubernetes.md leads through it.
# Take it as a base of your own kustomization: set `namespace`, `images` and patches there.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: belfry
resources: [nodes.yaml, network.yaml, executors.yaml, rights]
patches:
  # Without a namespace the subject follows that of the service account.
  - target: {kind: RoleBinding}
    patch: '- {op: remove, path: /subjects/0/namespace}'
configMapGenerator:
  - name: belfry
    files: [node.toml]
labels:
  - pairs: {app.kubernetes.io/name: belfry, app.kubernetes.io/instance: belfry}
    includeSelectors: true
images:
  - name: belfry
    newTag: 0.4.0
