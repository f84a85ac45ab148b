#!/usr/bin/env bash
# Installs Belfry on a Kubernetes cluster, runs a Job, restarts, scales and repairs it, reports each step, and removes it again.
# Needs `belfry` on the PATH, an image that the cluster can pull (deploy/image/build.sh), and no namespace `belfry` or `belfry-jobs`.
# shellcheck disable=SC2317 # `holds` calls the functions
set -uo pipefail

if [ $# -ne 2 ]; then
    echo "usage: deploy/kubernetes/try.sh CONTEXT IMAGE:TAG" >&2
    echo "CONTEXT is the current one of kubectl, by name, so that nothing is installed where you did not mean it: $(kubectl config current-context)" >&2
    exit 2
fi
context=$1 image=$2
if [ "$context" != "$(kubectl config current-context)" ]; then
    echo "the current context is $(kubectl config current-context), not $context" >&2
    exit 2
fi
here=$(cd "$(dirname "$0")" && pwd)
overlay=$(mktemp -d)
failed=0

on() { kubectl --context "$context" -n belfry "$@"; }
belfry() { on exec -i belfry-0 -c belfry -- /belfry "$@"; }
members_are() { belfry cluster members --expect "$1"; }
settled() { on rollout status statefulset/belfry --timeout 5m; }

# Tries a step for three minutes, and says whether it held.
holds() {
    local what=$1 until=$((SECONDS + 180)) said
    shift
    while ! said=$("$@" 2>&1); do
        if [ "$SECONDS" -ge "$until" ]; then
            printf 'FAILED  %s\n%s\n' "$what" "$said"
            failed=1
            return
        fi
        sleep 2
    done
    printf 'held    %s\n' "$what"
}

command belfry key new "$overlay/cluster.key" || exit 2
made=()
trap 'rm -r "$overlay"; kubectl --context "$context" delete namespace "${made[@]}"' EXIT
for namespace in belfry belfry-jobs; do
    kubectl --context "$context" create namespace $namespace || exit 2
    made+=("$namespace")
done
on create secret generic belfry-key --from-file="$overlay/cluster.key"
kubectl --context "$context" label namespace belfry belfry-jobs pod-security.kubernetes.io/enforce=restricted

mkdir "$overlay/jobs"
cat >"$overlay/jobs/kustomization.yaml" <<YAML
namespace: belfry-jobs
resources: [$(realpath --relative-to="$overlay/jobs" "$here/rights")]
YAML
cat >"$overlay/kustomization.yaml" <<YAML
resources: [$(realpath --relative-to="$overlay" "$here"), jobs]
patches:
  - target: {kind: Deployment, name: belfry-executor}
    patch: '- {op: add, path: /spec/template/spec/containers/0/args/-, value: --pair-namespace=belfry-jobs}'
images: [{name: belfry, newName: "${image%:*}", newTag: "${image##*:}"}]
YAML
holds "the restricted namespace takes the manifests" kubectl --context "$context" apply -k "$overlay"
holds "three nodes are ready" settled
holds "they are one cluster" members_are 3
holds "the executors have an account" belfry account set executors --execute default --edit belfry-jobs
on create secret generic belfry-executor --from-literal=token="$(belfry account token executors)"
holds "the executors are ready" on rollout status deployment/belfry-executor --timeout 5m

cat >"$overlay/cronjob.yaml" <<YAML
apiVersion: batch/v1
kind: CronJob
metadata: {name: hello, namespace: belfry-jobs}
spec:
  schedule: "0 3 * * *"
  timeZone: Europe/Berlin
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
          containers:
            - name: hello
              image: $image
              args: [--version]
              securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
YAML
import() { belfry import kubernetes - --apply <"$overlay/cronjob.yaml"; }
holds "a CronJob is imported" import
holds "its run is a Job, and succeeds" belfry schedule trigger hello -N belfry-jobs --wait --wait-timeout 2m

holds "the nodes restart one by one" on rollout restart statefulset/belfry
holds "and are ready again" settled
holds "two more nodes come" on scale statefulset/belfry --replicas=5
holds "and are members" members_are 5
holds "they are removed" belfry cluster remove belfry-4 belfry-3
holds "and go" on scale statefulset/belfry --replicas=3
holds "three members are left" members_are 3

holds "a node loses its volume" on delete pvc data-belfry-1 --wait=false
holds "and its pod" on delete pod belfry-1
holds "it comes back" settled
holds "and is a member again" members_are 3
holds "the ledger has the run" belfry run list hello -N belfry-jobs

exit "$failed"
