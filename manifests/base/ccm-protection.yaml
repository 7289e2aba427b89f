# Drains need not wait for ccm-baremetal, and only its port takes connections. (Most
# network plugins apply no policy to pods in the host's network, as the controller is here.
# They do in manifests/lb-only.)
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ccm-baremetal
spec:
  maxUnavailable: 100% # holds up no drain, and lets the cluster autoscaler remove nodes that run one
  selector: {matchLabels: {app.kubernetes.io/name: ccm-baremetal}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ccm-baremetal
spec:
  podSelector: {matchLabels: {app.kubernetes.io/name: ccm-baremetal}}
  policyTypes: [Ingress]
  ingress:
  - ports: [{protocol: TCP, port: 7959}] # health and metrics; the latter to whom the API server lets see them
