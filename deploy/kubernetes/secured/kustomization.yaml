# Access by tokens, as ../kustomization.yaml shows: name this directory under `components` of your own kustomization.
# It needs two Secrets: `belfry-key` with the file cluster.key, and `belfry-executor` with the executors' token under `token`.
# Name `paired`, too. Without it the executors make Jobs in this namespace, so every editor of a schedule can read the key.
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
                  - {name: BELFRY_SECURITY__INSECURE, $patch: delete}
                  - {name: BELFRY_SECURITY__KEY_FILE, value: /etc/belfry-key/cluster.key}
                  # For commands that are given by `kubectl exec`.
                  - {name: BELFRY_KEY_FILE, value: /etc/belfry-key/cluster.key}
                volumeMounts:
                  - {name: key, mountPath: /etc/belfry-key}
            volumes:
              - {name: key, secret: {secretName: belfry-key, defaultMode: 0440}}
  - patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: belfry-executor}
      spec:
        template:
          spec:
            containers:
              - name: executor
                env:
                  - {name: BELFRY_TOKEN, valueFrom: {secretKeyRef: {name: belfry-executor, key: token}}}
  - patch: |
      apiVersion: v1
      kind: Service
      metadata: {name: belfry}
      spec:
        ports:
          - {name: api, port: 7400, appProtocol: https}
  - patch: |
      apiVersion: v1
      kind: Service
      metadata: {name: belfry-peers}
      spec:
        ports:
          - {name: api, port: 7400, appProtocol: https}
          - {name: peer, port: 7401, appProtocol: https}
