apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: belfry
  labels: {app.kubernetes.io/component: node}
spec:
  replicas: 3
  serviceName: belfry-peers
  # The first nodes wait for each other, so they start together. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  selector:
    matchLabels: {app.kubernetes.io/component: node}
  template:
    metadata:
      labels: {app.kubernetes.io/component: node}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # A node hands leadership over and drains within seconds.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/component: node}}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/component: node}}
      containers:
        - name: belfry
          image: belfry
          args: [node, --config, /etc/belfry/node.toml]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            # The whole name: executors in other namespaces look it up, too.
            - {name: BELFRY_NODE__HOST, value: $(POD).belfry-peers.$(NAMESPACE).svc}
            - {name: BELFRY_SECURITY__KEY_FILE, value: /etc/belfry-key/cluster.key}
            # For commands that are given by `kubectl exec`.
            - {name: BELFRY_KEY_FILE, value: /etc/belfry-key/cluster.key}
            # Quotas follow from the memory.
            - {name: BELFRY_MEMORY_BYTES, valueFrom: {resourceFieldRef: {resource: requests.memory, divisor: "1"}}}
          ports:
            - {name: api, containerPort: 7400}
            - {name: peer, containerPort: 7401}
            - {name: admin, containerPort: 7402}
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
          # No limit of memory: all nodes hold the same state and would reach it together. docs/sizing.md has the size of the state.
          resources:
            requests: {cpu: 250m, memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/belfry}
            - {name: data, mountPath: /var/lib/belfry}
            - {name: key, mountPath: /etc/belfry-key}
      volumes:
        - {name: config, configMap: {name: belfry}}
        - {name: key, secret: {secretName: belfry-key, defaultMode: 0440}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOncePod]
        resources:
          requests: {storage: 10Gi}
---
# One node at a time may be evicted: the others hold the quorum. A pod that is not ready never keeps a machine from being drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: belfry
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/component: node}
