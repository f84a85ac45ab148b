# Three nodes of Belfry, and executors that run Kubernetes Jobs. It is what the chart makes with your own Secrets, but has no hooks.
# Take it as a base of your own kustomization: set `namespace`, `images` and patches there.
#
# Build and push the image as in docs/kubernetes.md. Then, in a checkout, write an overlay that lets the executors work only in `shop`:
#     kubectl create namespace belfry
#     mkdir -p site/shop
#     cat > site/shop/kustomization.yaml <<'YAML'
#     namespace: shop
#     resources: [../../deploy/kubernetes/rights]
#     YAML
#     cat > site/kustomization.yaml <<'YAML'
#     resources: [../deploy/kubernetes, shop]
#     images: [{name: belfry, newName: registry.example/belfry}]
#     patches:
#       - target: {kind: Deployment, name: belfry-executor}
#         patch: '- {op: add, path: /spec/template/spec/containers/0/args/-, value: --pair-namespace=shop}'
#     YAML
#
# Without a key, add a component, and you are done. Anyone who reaches port 7400 can then run any pod in `shop`.
#     echo 'components: [../deploy/kubernetes/insecure]' >> site/kustomization.yaml
#     kubectl apply -k site
#     kubectl -n belfry rollout status statefulset/belfry
#
# Without a key so far, begin a migration before you add one. It admits callers that have no token yet.
#     sed -i s/insecure/migrating/ site/kustomization.yaml
#
# Create the cluster key, and the executors' account and token:
#     belfry key new site.key
#     kubectl -n belfry create secret generic belfry-key --from-file=cluster.key=site.key
#     kubectl apply -k site
#     kubectl -n belfry rollout status statefulset/belfry
#     kubectl -n belfry exec belfry-0 -- /belfry account set executors --execute default --edit shop
#     token=$(kubectl -n belfry exec belfry-0 -- /belfry account token executors --expires never)
#     kubectl -n belfry create secret generic belfry-executor --from-literal=token="$token"
#     kubectl -n belfry rollout status deployment/belfry-executor
#
# Without a key at first, end the migration once all callers have tokens. Then review the accounts, because anyone could create one.
#     sed -i /migrating/d site/kustomization.yaml
#     kubectl apply -k site
#     kubectl -n belfry rollout status statefulset/belfry
#
# Later changes:
# - Before you lower `replicas` from 5 to 3, run `belfry cluster remove belfry-4 belfry-3`. Missing pods would remain members.
# - Before a change that restarts the nodes, check with `belfry cluster members --expect 3` that none is missing.
# - To keep a rollback possible, patch BELFRY_HOLD_FEATURE_LEVEL="true" into the StatefulSet with the new image, or before it.
# - For your own node.toml, add `configMapGenerator: [{name: belfry, behavior: merge, files: [node.toml]}]`.
#
# `deploy/kubernetes/try.sh CONTEXT IMAGE` tests the base on your cluster, and cleans up afterwards.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: belfry
resources: [nodes.yaml, network.yaml, executors.yaml]
configMapGenerator:
  - name: belfry
    files: [node.toml]
labels:
  - pairs: {app.kubernetes.io/name: belfry, app.kubernetes.io/instance: belfry}
    includeSelectors: true
images:
  - name: belfry
    newTag: 0.5.0
