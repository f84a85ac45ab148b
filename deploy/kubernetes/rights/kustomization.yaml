# The rights of the executors in one namespace. Take it as a base for each namespace of Jobs, and set `namespace` there.
# If Belfry's namespace is not `belfry`, also patch the subject of the RoleBinding.
#
# An executor with fewer rights than role.yaml grants still runs Jobs:
# - Without `watch` on pods, it polls every 10 seconds, can miss evictions, and ignores --start-timeout.
# - Without `patch` on jobs, it keeps no finished Job.
# - Without `list` and `watch` on events, it does not report FailedCreate and FailedMount.
# - Adoption needs the rules for cronjobs, `patch` on jobs and `create` on events. The executor logs a right that it lacks.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [role.yaml]
