# Generated from manifests/chart/templates/ccm-protection.yaml by make update.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ccm-baremetal
spec:
  maxUnavailable: 100% # never blocks a drain, and lets the cluster autoscaler remove a controller's node
  selector: {matchLabels: {app.kubernetes.io/name: ccm-baremetal}}
---
# Admits connections only to the controller's port. Most CNI plugins ignore this policy for pods on
# the host network, so it takes effect with ccm.hostNetwork: false, or in manifests/lb-only.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ccm-baremetal
spec:
  podSelector: {matchLabels: {app.kubernetes.io/name: ccm-baremetal}}
  policyTypes: [Ingress]
  ingress:
  - ports: [{protocol: TCP, port: 7959}] # health and metrics; the API server authorizes access to the metrics
