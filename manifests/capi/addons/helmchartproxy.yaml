# Generated from tools/templates/source by make update. manifests/capi/README.md has the steps.
# Installs manifests/chart into one cluster on Metal3, with Services by layer 2.
# It needs the add-on provider for Helm, and replaces the ClusterResourceSet and install.yaml.
apiVersion: addons.cluster.x-k8s.io/v1alpha1
kind: HelmChartProxy
metadata:
  name: ${CLUSTER_NAME}-ccm-baremetal
  namespace: ${NAMESPACE}
spec:
  clusterSelector: {matchLabels: {ccm: "${CLUSTER_NAME}"}}
  repoURL: ${CHART_REPOSITORY}
  chartName: ccm-baremetal
  version: 0.21.0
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
      drainOnCordon: true # Cluster API cordons a machine before it cuts the power
      pools:
      - addresses: ["${SERVICE_ADDRESSES}"]
      nodes:
        source: metal3
        metal3: {namespace: "{{ .Cluster.metadata.namespace }}", kubeconfigSecret: ccm-baremetal-management}
        excludeAddresses: ["{{ .Cluster.spec.controlPlaneEndpoint.host }}"]
---
# The kubeconfig has a token, so it travels in a Secret and not in the chart's values.
apiVersion: addons.cluster.x-k8s.io/v1beta2
kind: ClusterResourceSet
metadata:
  name: ${CLUSTER_NAME}-ccm-baremetal-management
  namespace: ${NAMESPACE}
spec:
  strategy: Reconcile # applies a resource again when it changes here, and only then
  clusterSelector: {matchLabels: {ccm: "${CLUSTER_NAME}"}}
  resources:
  - {kind: Secret, name: "${CLUSTER_NAME}-ccm-baremetal-management"}
---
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
