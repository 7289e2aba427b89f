{{- if .Values.nodes.metal3.enabled }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ccm-baremetal-metal3
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [{{ .Values.nodes.metal3.kubeconfigSecret }}] # nodes.metal3.kubeconfigSecret
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ccm-baremetal-metal3
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ccm-baremetal-metal3}
subjects:
- {kind: ServiceAccount, name: ccm-baremetal, namespace: {{ include "ccm-baremetal.namespace" $ }}}
{{- end }}
