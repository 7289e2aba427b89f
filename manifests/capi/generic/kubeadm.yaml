# Generated from tools/templates/source by make update. manifests/capi/README.md has the steps.
# Fragments to merge into another provider's templates, if ccm-baremetal is to
# initialize the Nodes. Add the kubelets' provider-id as the provider says.
apiVersion: controlplane.cluster.x-k8s.io/v1beta2
kind: KubeadmControlPlane
metadata:
  name: ${CLUSTER_NAME}
  namespace: ${NAMESPACE}
spec:
  replicas: ${CONTROL_PLANE_MACHINE_COUNT:=3}
  version: ${KUBERNETES_VERSION}
  machineTemplate:
    spec:
      infrastructureRef: {apiGroup: "${INFRASTRUCTURE_GROUP:=infrastructure.cluster.x-k8s.io}", kind: "${MACHINE_TEMPLATE_KIND}", name: "${CLUSTER_NAME}-control-plane"}
  kubeadmConfigSpec:
    initConfiguration:
      nodeRegistration:
        name: "${NODE_NAME}"
        kubeletExtraArgs:
        - {name: cloud-provider, value: external}
        - {name: node-ip, value: "${NODE_IP}"}
    joinConfiguration:
      nodeRegistration:
        name: "${NODE_NAME}"
        kubeletExtraArgs:
        - {name: cloud-provider, value: external}
        - {name: node-ip, value: "${NODE_IP}"}
---
apiVersion: bootstrap.cluster.x-k8s.io/v1beta2
kind: KubeadmConfigTemplate
metadata:
  name: ${CLUSTER_NAME}-worker
  namespace: ${NAMESPACE}
spec:
  template:
    spec:
      joinConfiguration:
        nodeRegistration:
          name: "${NODE_NAME}"
          kubeletExtraArgs:
          - {name: cloud-provider, value: external}
          - {name: node-ip, value: "${NODE_IP}"}
