# announcer control-plane manifest --address 192.0.2.5 --image REGISTRY/announcer:v0.21.0 |
#   tee /etc/kubernetes/manifests/control-plane-address.yaml
# kubeadm init --config init.yaml --upload-certs
#
# With cloud-provider=external, the kubelet sets the taint that ccm-baremetal removes. node-ip
# selects the Node's addresses. The API server and the controller manager need no cloud flags.
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
bootstrapTokens:
- token: abcdef.0123456789abcdef # kubeadm token generate
localAPIEndpoint: {advertiseAddress: 192.0.2.11}
nodeRegistration:
  name: node-1
  kubeletExtraArgs:
  - {name: cloud-provider, value: external}
  - {name: node-ip, value: "192.0.2.11,2001:db8::11"}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.2
controlPlaneEndpoint: 192.0.2.5:6443 # not in a pool of ccm-baremetal
networking:
  podSubnet: 10.244.0.0/16,fd00:244::/48
  serviceSubnet: 10.96.0.0/16,fd00:96::/112
