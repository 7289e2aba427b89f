# Generated from tools/templates/source by make update. manifests/capi/README.md has the steps.
# A cluster of the class in clusterclass.yaml, with its address by BGP.
apiVersion: cluster.x-k8s.io/v1beta2
kind: Cluster
metadata:
  name: ${CLUSTER_NAME}
  namespace: ${NAMESPACE}
  labels: {ccm: "${CLUSTER_NAME}"} # selected by the files in addons/
spec:
  clusterNetwork:
    pods: {cidrBlocks: ["${POD_CIDR:=10.244.0.0/16}"]}
    services: {cidrBlocks: ["${SERVICE_CIDR:=10.96.0.0/12}"]}
  controlPlaneEndpoint: {host: "${CONTROL_PLANE_ENDPOINT}", port: 6443}
  topology:
    classRef: {name: ccm-baremetal-generic}
    version: ${KUBERNETES_VERSION}
    controlPlane:
      replicas: ${CONTROL_PLANE_MACHINE_COUNT:=3}
    workers:
      machineDeployments:
      - class: worker
        name: worker
        replicas: ${WORKER_MACHINE_COUNT:=2}
    variables:
    - {name: controlPlaneEndpoint, value: "${CONTROL_PLANE_ENDPOINT}"}
    - name: bgp
      value: {localASN: "${BGP_LOCAL_ASN}", peerAddress: "${BGP_PEER_ADDRESS}", peerASN: "${BGP_PEER_ASN}"}
