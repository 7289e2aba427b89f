{{- if .Values.podDisruptionBudget }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ccm-baremetal
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
spec:
  maxUnavailable: 100% # never blocks a drain, and lets the cluster autoscaler remove a controller's node
  selector: {matchLabels: {app.kubernetes.io/name: ccm-baremetal}}
{{- end }}
{{- if .Values.networkPolicy }}
---
# Admits connections only to the controller's port. Most CNI plugins ignore this policy for pods on
# the host network, so it takes effect with ccm.hostNetwork: false, or in manifests/lb-only.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ccm-baremetal
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/name: ccm-baremetal}}
  policyTypes: [Ingress]
  ingress:
  - ports: [{protocol: TCP, port: {{ include "ccm-baremetal.port" . }}}] # health and metrics; the API server authorizes access to the metrics
{{- end }}
