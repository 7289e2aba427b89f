# Removes the permissions for pods.
$patch: delete
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: ccm-baremetal-dead-nodes}
---
$patch: delete
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: ccm-baremetal-dead-nodes}
---
$patch: delete
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ccm-baremetal-dead-nodes}
---
$patch: delete
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ccm-baremetal-dead-nodes}
