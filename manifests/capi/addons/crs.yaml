# Generated from tools/templates/source by make update. manifests/capi/README.md has the steps.
# Installs ccm-baremetal into one cluster on Metal3, with Services by layer 2.
# Apply install.yaml too.
apiVersion: addons.cluster.x-k8s.io/v1beta2
kind: ClusterResourceSet
metadata:
  name: ${CLUSTER_NAME}-ccm-baremetal
  namespace: ${NAMESPACE}
spec:
  strategy: Reconcile # applies a resource again when it changes here, and only then
  clusterSelector: {matchLabels: {ccm: "${CLUSTER_NAME}"}}
  resources:
  - {kind: ConfigMap, name: "${CLUSTER_NAME}-ccm-baremetal-install"}
  - {kind: Secret, name: "${CLUSTER_NAME}-ccm-baremetal-configuration"}
---
apiVersion: v1
kind: Secret
metadata:
  name: ${CLUSTER_NAME}-ccm-baremetal-configuration
  namespace: ${NAMESPACE}
type: addons.cluster.x-k8s.io/resource-set
stringData:
  configuration.yaml: |
    apiVersion: v1
    kind: ConfigMap
    metadata: {name: ccm-baremetal, namespace: kube-system}
    data:
      config.yaml: |
        apiVersion: ccm-baremetal.io/v1alpha1
        kind: CloudConfig
        clusterName: ${CLUSTER_NAME}
        drainOnCordon: true # Cluster API cordons a machine before it cuts the power
        pools:
        - addresses: ["${SERVICE_ADDRESSES}"]
        nodes:
          source: metal3
          metal3: {namespace: "${NAMESPACE}", kubeconfigSecret: ccm-baremetal-management}
          excludeAddresses: ["${CONTROL_PLANE_ENDPOINT}"]
  management.yaml: |
    apiVersion: v1
    kind: Secret
    metadata: {name: ccm-baremetal-management, namespace: kube-system}
    stringData:
      value: |
        apiVersion: v1
        kind: Config
        clusters: [{name: management, cluster: {server: "${MANAGEMENT_SERVER}", certificate-authority-data: "${MANAGEMENT_CA}"}}]
        users: [{name: ccm-baremetal, user: {token: "${MANAGEMENT_TOKEN}"}}]
        contexts: [{name: management, context: {cluster: management, user: ccm-baremetal}}]
        current-context: management
  rbac.yaml: |
    apiVersion: rbac.authorization.k8s.io/v1
    kind: Role
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal-metal3
      namespace: kube-system
    rules:
    - apiGroups:
      - ""
      resourceNames:
      - ccm-baremetal-management
      resources:
      - secrets
      verbs:
      - get
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: RoleBinding
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal-metal3
      namespace: kube-system
    roleRef:
      apiGroup: rbac.authorization.k8s.io
      kind: Role
      name: ccm-baremetal-metal3
    subjects:
    - kind: ServiceAccount
      name: ccm-baremetal
      namespace: kube-system
