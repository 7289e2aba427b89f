# announcer control-plane manifest --address 192.0.2.5 --image REGISTRY/announcer:v0.21.0 |
#   tee /etc/kubernetes/manifests/control-plane-address.yaml
# kubeadm join --config join-control-plane.yaml
apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
discovery:
  bootstrapToken:
    apiServerEndpoint: 192.0.2.5:6443
    token: abcdef.0123456789abcdef
    caCertHashes: ["sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"] # printed by kubeadm init
controlPlane:
  localAPIEndpoint: {advertiseAddress: 192.0.2.12}
  certificateKey: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef # likewise
nodeRegistration:
  name: node-2
  kubeletExtraArgs:
  - {name: cloud-provider, value: external}
  - {name: node-ip, value: "192.0.2.12,2001:db8::12"}
