# Generated from tools/templates/source by make update. manifests/capi/README.md has the steps.
# Installs ccm-baremetal into one cluster on any provider, with Services by BGP.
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
          excludeAddresses: ["${CONTROL_PLANE_ENDPOINT}"]
