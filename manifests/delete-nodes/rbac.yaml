# Generated from manifests/chart/templates/delete-nodes-rbac.yaml by make update.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ccm-baremetal-delete-nodes
rules:
- apiGroups: [""]
  resources: [nodes]
  verbs: [delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ccm-baremetal-delete-nodes
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ccm-baremetal-delete-nodes}
subjects:
- {kind: ServiceAccount, name: ccm-baremetal, namespace: kube-system}
