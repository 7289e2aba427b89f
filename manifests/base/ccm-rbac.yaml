# Generated from manifests/chart/templates/ccm-rbac.yaml by make update.
# What ccm-baremetal may do. A test in the lab fails when a permission is missing.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ccm-baremetal
  namespace: kube-system
---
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
  resources: [nodes] # providerID, labels and taints, which are read once more before they change. To delete one: manifests/delete-nodes
  verbs: [get, update, patch]
- apiGroups: [""]
  resources: [nodes/status] # addresses
  verbs: [patch]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews] # who asks for /metrics
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews] # and whether they may
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ccm-baremetal
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ccm-baremetal}
subjects:
- {kind: ServiceAccount, name: ccm-baremetal, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ccm-baremetal
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [ccm-baremetal, ccm-baremetal-accepted] # the user's configuration, and the active one
  verbs: [get, list, watch]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [ccm-baremetal-accepted]
  verbs: [update]
- apiGroups: [""]
  resources: [configmaps, secrets] # the active configuration and the gossip key, when absent; create cannot be limited by name
  verbs: [create]
- apiGroups: [apps]
  resources: [daemonsets]
  resourceNames: [announcer] # whether any announcer is ready: if none is, Services say so
  verbs: [list, watch]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [ccm-baremetal]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ccm-baremetal
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ccm-baremetal}
subjects:
- {kind: ServiceAccount, name: ccm-baremetal, namespace: kube-system}
