{{- $hasHostParts := and (get .Values "config") (contains "hostParts" (include "ccm-baremetal.config" .)) }}
{{- if and $hasHostParts (not (include "ccm-baremetal.marksDeadPods" .)) }}
# For pools with hostParts. ccm-dead-nodes.yaml grants the same permission if it is enabled.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ccm-baremetal-host-parts
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [ccm-baremetal-gossip] # announcers sign the reports of their subnets with it
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ccm-baremetal-host-parts
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ccm-baremetal-host-parts}
subjects:
- {kind: ServiceAccount, name: ccm-baremetal, namespace: {{ include "ccm-baremetal.namespace" $ }}}
{{- end }}
