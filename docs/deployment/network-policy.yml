# Optional, beside kubernetes.yml: kubectl apply --filename network-policy.yml
#
# Only the nodes, and pods of their namespace with the label polaris-client=true, may connect to a node.
# Outgoing connections stay open, since jobs call services and databases.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: polaris
spec:
  podSelector:
    matchExpressions: [{ key: app, operator: In, values: [polaris, polaris-workers] }]
  policyTypes: [Ingress]
  ingress:
    - ports: [{ protocol: TCP, port: 7070 }]
      from:
        - podSelector:
            matchExpressions: [{ key: app, operator: In, values: [polaris, polaris-workers] }]
        - podSelector:
            matchLabels: { polaris-client: "true" }
        # The autoscaler needs Prometheus. Admit it, and your Ingress controller, like this:
        # - namespaceSelector:
        #     matchLabels: { kubernetes.io/metadata.name: monitoring }
        #   podSelector:
        #     matchLabels: { app.kubernetes.io/name: prometheus }
