# Generated from manifests/chart/templates/ccm-dead-nodes.yaml by make update.
# The permissions with which ccm-baremetal takes the pods of a dead node out of Services.
# ccm-policy.yaml confines them. All else works without this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ccm-baremetal-dead-nodes
rules:
- apiGroups: [""]
  resources: [pods] # those of the dead node, and its own replicas
  verbs: [list]
- apiGroups: [""]
  resources: [pods/status] # Ready to False
  verbs: [patch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices] # a Service keeps its last ready endpoints
  verbs: [list]
- apiGroups: [coordination.k8s.io]
  resources: [leases] # a node that renews its Lease is alive
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ccm-baremetal-dead-nodes
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ccm-baremetal-dead-nodes}
subjects:
- {kind: ServiceAccount, name: ccm-baremetal, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ccm-baremetal-dead-nodes
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [ccm-baremetal-gossip] # announcers sign their reports with it
  verbs: [list, watch]
- apiGroups: [""]
  resources: [pods/eviction] # a standby leaves the node of the leader
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ccm-baremetal-dead-nodes
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ccm-baremetal-dead-nodes}
subjects:
- {kind: ServiceAccount, name: ccm-baremetal, namespace: kube-system}
