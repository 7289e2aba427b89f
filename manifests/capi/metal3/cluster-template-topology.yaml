# Generated from tools/templates/source by make update. manifests/capi/README.md has the steps.
# A cluster of the class in clusterclass.yaml, with its address by layer 2.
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
    classRef: {name: ccm-baremetal-metal3}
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
    - name: image
      value: {url: "${IMAGE_URL}", checksum: "${IMAGE_CHECKSUM:=${IMAGE_URL}.sha256sum}", checksumType: sha256, diskFormat: "${IMAGE_FORMAT:=raw}"}
    - name: controlPlaneHostSelector
      value: {${CONTROL_PLANE_HOST_SELECTOR:= }}
    - name: workerHostSelector
      value: {${WORKER_HOST_SELECTOR:= }}
---
apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
kind: Metal3DataTemplate
metadata:
  name: ${CLUSTER_NAME}-control-plane
  namespace: ${NAMESPACE}
spec:
  metaData:
    # The key providerid is always there. A Node is named after its Machine, not
    # its host, because a leftover Node would keep its old providerID.
    objectNames:
    - {key: name, object: machine}
    - {key: local-hostname, object: machine}
    - {key: local_hostname, object: machine}
    ipAddressesFromPool:
    - {key: nodeIP, name: "${CLUSTER_NAME}-nodes", apiGroup: ipam.metal3.io, kind: IPPool}
  networkData:
    links:
      ethernets:
      - {type: phy, id: "${NODE_INTERFACE}", macAddress: {fromHostInterface: "${NODE_INTERFACE}"}}
    networks:
      ipv4:
      - id: nodes
        link: ${NODE_INTERFACE}
        ipAddressFromIPPool: ${CLUSTER_NAME}-nodes
        routes:
        - {network: 0.0.0.0, prefix: 0, gateway: {fromIPPool: "${CLUSTER_NAME}-nodes"}}
    services:
      dns: ${DNS_SERVERS:=[${NODE_GATEWAY}]}
---
apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
kind: Metal3DataTemplate
metadata:
  name: ${CLUSTER_NAME}-worker
  namespace: ${NAMESPACE}
spec:
  metaData:
    # The key providerid is always there. A Node is named after its Machine, not
    # its host, because a leftover Node would keep its old providerID.
    objectNames:
    - {key: name, object: machine}
    - {key: local-hostname, object: machine}
    - {key: local_hostname, object: machine}
    ipAddressesFromPool:
    - {key: nodeIP, name: "${CLUSTER_NAME}-nodes", apiGroup: ipam.metal3.io, kind: IPPool}
  networkData:
    links:
      ethernets:
      - {type: phy, id: "${NODE_INTERFACE}", macAddress: {fromHostInterface: "${NODE_INTERFACE}"}}
    networks:
      ipv4:
      - id: nodes
        link: ${NODE_INTERFACE}
        ipAddressFromIPPool: ${CLUSTER_NAME}-nodes
        routes:
        - {network: 0.0.0.0, prefix: 0, gateway: {fromIPPool: "${CLUSTER_NAME}-nodes"}}
    services:
      dns: ${DNS_SERVERS:=[${NODE_GATEWAY}]}
---
apiVersion: ipam.metal3.io/v1alpha1
kind: IPPool
metadata:
  name: ${CLUSTER_NAME}-nodes
  namespace: ${NAMESPACE}
spec:
  clusterName: ${CLUSTER_NAME}
  namePrefix: ${CLUSTER_NAME}-nodes
  prefix: ${NODE_NETWORK_PREFIX:=24}
  gateway: ${NODE_GATEWAY}
  pools: [{start: "${NODE_IP_START}", end: "${NODE_IP_END}"}]
