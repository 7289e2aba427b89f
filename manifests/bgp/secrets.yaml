# Generated from manifests/chart/templates/bgp-rbac.yaml by make update.
# Lets the announcer read the listed BGP password Secrets. List each peer's passwordSecret, and
# create the Secret yourself, for example:
#
#   kubectl -n kube-system create secret generic bgp-tor --from-file=password=FILE
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: announcer-bgp
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: ["bgp-tor"] # your Secrets
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: announcer-bgp
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: announcer-bgp}
subjects:
- {kind: ServiceAccount, name: announcer, namespace: kube-system}
