# Installs ccm-baremetal into the cluster with the label ccm: ${CLUSTER_NAME}, as
# soon as it has an API server. Each cluster has objects of its own, because each
# has its own addresses. install.yaml beside this file is manifests/base and
# manifests/metal3, and must be applied too.
apiVersion: addons.cluster.x-k8s.io/v1beta2
kind: ClusterResourceSet
metadata:
  name: ${CLUSTER_NAME}-ccm-baremetal
  namespace: ${NAMESPACE}
spec:
  strategy: Reconcile # changes here reach the clusters, and undo changes made there
  clusterSelector: {matchLabels: {ccm: "${CLUSTER_NAME}"}}
  resources:
  - {kind: ConfigMap, name: "${CLUSTER_NAME}-ccm-baremetal-install"}
  - {kind: Secret, name: "${CLUSTER_NAME}-ccm-baremetal-configuration"}
---
# The configuration, and the way back to this cluster. Its token is made by
# kubectl create token ccm-baremetal --namespace ${NAMESPACE} --duration 8760h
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
