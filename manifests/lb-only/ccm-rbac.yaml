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
  resources: [services/status] # the address and the condition Allocated; Announced where no announcer is ready
  verbs: [patch]
- apiGroups: [""]
  resources: [nodes, namespaces] # a Node's address is never given out; pools select namespaces by label
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices] # the API server's addresses are never given out
  resourceNames: [kubernetes]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews] # who asks for /metrics
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews] # and whether they may
  verbs: [create]
