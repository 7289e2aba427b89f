{{- if and .Values.bgp.frrK8s.enabled (include "ccm-baremetal.announcers" .) }}
# The announcer's permissions for frr-k8s. BGP password Secrets belong in the namespace of frr-k8s.
# List each peer's passwordSecret, and create the Secret yourself, for example:
#
#   kubectl -n frr-k8s-system create secret generic bgp-tor \
#     --type=kubernetes.io/basic-auth --from-file=password=FILE
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: announcer-frr-k8s
  namespace: {{ .Values.bgp.frrK8s.namespace }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
rules:
- apiGroups: [frrk8s.metallb.io]
  resources: [frrconfigurations] # server-side apply needs create for a new object
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [frrk8s.metallb.io]
  resources: [bgpsessionstates]
  verbs: [list, watch]
{{- with .Values.bgp.frrK8s.passwordSecrets }}
- apiGroups: [""]
  resources: [secrets] # to skip a peer whose bad Secret would make frr-k8s reject all peers
  resourceNames: {{ toJson . }} # your Secrets
  verbs: [get]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: announcer-frr-k8s
  namespace: {{ .Values.bgp.frrK8s.namespace }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: announcer-frr-k8s}
subjects:
- {kind: ServiceAccount, name: announcer, namespace: {{ include "ccm-baremetal.namespace" $ }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: announcer-frr-k8s
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
rules:
- apiGroups: [frrk8s.metallb.io]
  resources: [frrnodestates] # cluster-scoped
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: announcer-frr-k8s
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: announcer-frr-k8s}
subjects:
- {kind: ServiceAccount, name: announcer, namespace: {{ include "ccm-baremetal.namespace" $ }}}
{{- end }}
