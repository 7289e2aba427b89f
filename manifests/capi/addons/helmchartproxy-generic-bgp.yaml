# Generated from tools/templates/source by make update. manifests/capi/README.md has the steps.
# Installs manifests/chart into one cluster on any provider, with Services by BGP.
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
    config: |
      apiVersion: ccm-baremetal.io/v1alpha1
      kind: CloudConfig
      clusterName: {{ .Cluster.metadata.name }}
      drainOnCordon: true # Cluster API cordons a machine before it cuts the power
      pools:
      - addresses: ["${SERVICE_ADDRESSES}"]
      bgp:
        localASN: ${BGP_LOCAL_ASN}
        peers:
        - name: router
          address: "${BGP_PEER_ADDRESS}"
          asn: ${BGP_PEER_ASN}
          holdTime: 9s
          nodeSelector: "!node-role.kubernetes.io/control-plane" # the static pods have those sessions
      advertisements:
      - {name: router, bgp: {}}
      nodes:
        initializeForeign: true # if the provider runs its own cloud controller, see manifests/capi/README.md
        excludeAddresses: ["{{ .Cluster.spec.controlPlaneEndpoint.host }}"]
