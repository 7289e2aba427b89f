# Generated from manifests/chart/templates/ccm-rbac.yaml by make update.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ccm-baremetal
rules:
- apiGroups: [""]
  resources: [services]
  verbs: [get, list, watch]
- apiGroups: [""]
  resources: [services/status] # the IPs and the condition Allocated; also Announced if no announcer is ready
  verbs: [patch]
- apiGroups: [""]
  resources: [nodes, namespaces] # Node IPs are never allocated; pools select namespaces by label
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices] # the API server's IPs are never allocated
  resourceNames: [kubernetes]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews] # to authenticate requests for /metrics
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews] # to authorize them
  verbs: [create]
