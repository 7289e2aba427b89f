{{- if and .Values.bgp.frrK8s.enabled (include "ccm-baremetal.announcers" .) }}
# What announcer may do where frr-k8s is. The Secrets with the passwords for
# routers are there too: name each that is the passwordSecret of a peer. They are
# made by you, for example with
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
  resources: [frrconfigurations] # create: server-side apply asks for it where there is none yet
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [frrk8s.metallb.io]
  resources: [bgpsessionstates]
  verbs: [list, watch]
{{- with .Values.bgp.frrK8s.passwordSecrets }}
- apiGroups: [""]
  resources: [secrets] # to leave a peer out whose Secret would make frr-k8s refuse the others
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
  resources: [frrnodestates] # they are in no namespace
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
