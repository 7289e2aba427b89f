# Generated from manifests/chart/templates/metal3-rbac.yaml by make update.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ccm-baremetal-metal3
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [ccm-baremetal-management] # nodes.metal3.kubeconfigSecret
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ccm-baremetal-metal3
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ccm-baremetal-metal3}
subjects:
- {kind: ServiceAccount, name: ccm-baremetal, namespace: kube-system}
