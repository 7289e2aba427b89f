# The controller's permissions. A lab test fails if one is missing.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ccm-baremetal
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ccm-baremetal
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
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
{{- if include "ccm-baremetal.initializesNodes" . }}
- apiGroups: [""]
  resources: [nodes] # to reread and set providerID, labels and taints; deletion is a separate role
  verbs: [get, update, patch]
- apiGroups: [""]
  resources: [nodes/status] # addresses
  verbs: [patch]
{{- end }}
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews] # to authenticate requests for /metrics
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews] # to authorize them
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ccm-baremetal
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ccm-baremetal}
subjects:
- {kind: ServiceAccount, name: ccm-baremetal, namespace: {{ include "ccm-baremetal.namespace" $ }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ccm-baremetal
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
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
  resources: [configmaps, secrets] # the accepted configuration and the gossip key; RBAC cannot limit create by name
  verbs: [create]
- apiGroups: [apps]
  resources: [daemonsets]
  resourceNames: [announcer] # to report on Services when no announcer is ready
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
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ccm-baremetal}
subjects:
- {kind: ServiceAccount, name: ccm-baremetal, namespace: {{ include "ccm-baremetal.namespace" $ }}}
