# Instead of crs.yaml and install.yaml, for management clusters with the add-on
# provider for Helm: installs manifests/chart into the cluster with the label
# ccm: ${CLUSTER_NAME}. Each cluster has objects of its own, because each has its
# own addresses.
apiVersion: addons.cluster.x-k8s.io/v1alpha1
kind: HelmChartProxy
metadata:
  name: ${CLUSTER_NAME}-ccm-baremetal
  namespace: ${NAMESPACE}
spec:
  clusterSelector: {matchLabels: {ccm: "${CLUSTER_NAME}"}}
  repoURL: ${CHART_REPOSITORY}
  chartName: ccm-baremetal
  version: 0.1.0
  releaseName: ccm-baremetal
  namespace: kube-system
  reconcileStrategy: Continuous
  # Nothing waits for its pods: they start before there is a CNI.
  options: {wait: false, install: {createNamespace: false}}
  valuesTemplate: |
    image: {registry: "${IMAGE_REGISTRY}"}
    nodes:
      metal3: {enabled: true, kubeconfigSecret: ccm-baremetal-management}
    config: |
      apiVersion: ccm-baremetal.io/v1alpha1
      kind: CloudConfig
      clusterName: {{ .Cluster.metadata.name }}
      pools:
      - addresses: ["${SERVICE_ADDRESSES}"]
      nodes:
        source: metal3
        metal3: {namespace: "{{ .Cluster.metadata.namespace }}", kubeconfigSecret: ccm-baremetal-management}
        excludeAddresses: ["{{ .Cluster.spec.controlPlaneEndpoint.host }}"]
---
# The way back to this cluster is no value of a chart: it has a token inside.
apiVersion: addons.cluster.x-k8s.io/v1beta2
kind: ClusterResourceSet
metadata:
  name: ${CLUSTER_NAME}-ccm-baremetal-management
  namespace: ${NAMESPACE}
spec:
  strategy: Reconcile
  clusterSelector: {matchLabels: {ccm: "${CLUSTER_NAME}"}}
  resources:
  - {kind: Secret, name: "${CLUSTER_NAME}-ccm-baremetal-management"}
---
# Its token is made by
# kubectl create token ccm-baremetal --namespace ${NAMESPACE} --duration 8760h
apiVersion: v1
kind: Secret
metadata:
  name: ${CLUSTER_NAME}-ccm-baremetal-management
  namespace: ${NAMESPACE}
type: addons.cluster.x-k8s.io/resource-set
stringData:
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
