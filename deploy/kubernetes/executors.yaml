# Executors that run each run as a Job of Kubernetes. They may be replaced at any time: Jobs go on, and other executors take them up.
# Executors that run commands live in your own images: docs/kubernetes.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: belfry-executor
  labels: {app.kubernetes.io/component: executor}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/component: executor}
  template:
    metadata:
      labels: {app.kubernetes.io/component: executor}
    spec:
      serviceAccountName: belfry-executor
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: executor
          image: belfry
          args: [executor, --jobs, --pool=default, --slots=100, "--metrics=0.0.0.0:7402"]
          env:
            - {name: BELFRY_ENDPOINT, value: "belfry:7400"}
            - {name: BELFRY_TOKEN, valueFrom: {secretKeyRef: {name: belfry-executor, key: token}}}
          ports:
            - {name: admin, containerPort: 7402}
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            timeoutSeconds: 5
            failureThreshold: 6
          # Ready: connected to the cluster, and not draining. So a rollout stops at executors that the cluster refuses.
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 2
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 64Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: belfry-executor
