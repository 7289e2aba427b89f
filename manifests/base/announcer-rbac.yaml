# Generated from manifests/chart/templates/announcer-rbac.yaml by make update.
# The announcer may read, create events, and patch the status of Services. announcer-policy.yaml
# restricts those patches to one condition.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: announcer
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: announcer
rules:
- apiGroups: [""]
  resources: [services, nodes]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [namespaces] # the UID of kube-system distinguishes clusters on the same network
  resourceNames: [kube-system]
  verbs: [get]
- apiGroups: [""]
  resources: [services/status]
  verbs: [patch]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: announcer
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: announcer}
subjects:
- {kind: ServiceAccount, name: announcer, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: announcer
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [ccm-baremetal-accepted]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [ccm-baremetal-gossip] # watched, so that a key can be replaced without a restart
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: announcer
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: announcer}
subjects:
- {kind: ServiceAccount, name: announcer, namespace: kube-system}
