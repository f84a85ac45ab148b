# Runs without a cluster key: every program that reaches port 7400 may run any pod. Name this directory under `components`.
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
                  - {name: BELFRY_SECURITY__INSECURE, value: "true"}
                  - {name: BELFRY_SECURITY__KEY_FILE, $patch: delete}
                  - {name: BELFRY_KEY_FILE, $patch: delete}
                volumeMounts:
                  - {mountPath: /etc/belfry-key, $patch: delete}
            volumes:
              - {name: key, $patch: delete}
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
                  - {name: BELFRY_TOKEN, $patch: delete}
  - patch: |
      apiVersion: v1
      kind: Service
      metadata: {name: belfry}
      spec:
        ports:
          - {name: api, port: 7400, appProtocol: kubernetes.io/h2c}
  - patch: |
      apiVersion: v1
      kind: Service
      metadata: {name: belfry-peers}
      spec:
        ports:
          - {name: api, port: 7400, appProtocol: kubernetes.io/h2c}
          - {name: peer, port: 7401, appProtocol: kubernetes.io/h2c}
