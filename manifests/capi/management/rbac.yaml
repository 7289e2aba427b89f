# Apply this to the management cluster, once for each namespace that has clusters. It lets a
# workload cluster's controller read the hosts, but not the Secrets with their BMC credentials.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ccm-baremetal
  namespace: ${NAMESPACE}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ccm-baremetal
  namespace: ${NAMESPACE}
rules:
- apiGroups: [metal3.io]
  resources: [baremetalhosts, hardwaredata]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ccm-baremetal
  namespace: ${NAMESPACE}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ccm-baremetal}
subjects:
- {kind: ServiceAccount, name: ccm-baremetal, namespace: "${NAMESPACE}"}
# In a self-managed cluster, the controller reads the hosts with its own ServiceAccount.
- {kind: ServiceAccount, name: ccm-baremetal, namespace: kube-system}
