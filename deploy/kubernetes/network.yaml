# For clients and executors: any node that is ready. Nodes pass calls on to the leader.
apiVersion: v1
kind: Service
metadata:
  name: belfry
spec:
  type: ClusterIP
  selector: {app.kubernetes.io/component: node}
  ports:
    - {name: api, port: 7400, targetPort: api, appProtocol: https}
---
# Gives each node a name. Nodes find each other by it before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: belfry-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/component: node}
  ports:
    - {name: api, port: 7400, targetPort: api, appProtocol: https}
    - {name: peer, port: 7401, targetPort: peer, appProtocol: https}
    - {name: admin, port: 7402, targetPort: admin, appProtocol: http}
---
# Without a cluster key nobody is asked who they are, so this says who may reach the API: Belfry itself, namespaces with the
# label belfry/client, and pods of this namespace with that label.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: belfry
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/component: node}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7400}]
      from:
        - podSelector: {matchLabels: {app.kubernetes.io/name: belfry}}
        - podSelector: {matchExpressions: [{key: belfry/client, operator: Exists}]}
        - namespaceSelector: {matchExpressions: [{key: belfry/client, operator: Exists}]}
    - ports: [{port: 7401}]
      from:
        - podSelector: {matchLabels: {app.kubernetes.io/component: node}}
    # Health and metrics.
    - ports: [{port: 7402}]
