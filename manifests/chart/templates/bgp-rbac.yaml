{{- if and .Values.bgp.passwordSecrets (include "ccm-baremetal.announcers" .) }}
# Lets the announcer read the listed BGP password Secrets. List each peer's passwordSecret, and
# create the Secret yourself, for example:
#
#   kubectl -n kube-system create secret generic bgp-tor --from-file=password=FILE
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: announcer-bgp
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: {{ toJson .Values.bgp.passwordSecrets }} # your Secrets
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: announcer-bgp
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: announcer-bgp}
subjects:
- {kind: ServiceAccount, name: announcer, namespace: {{ include "ccm-baremetal.namespace" $ }}}
{{- end }}
