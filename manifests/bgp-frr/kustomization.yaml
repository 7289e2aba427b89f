# manifests/base with an FRR sidecar in each announcer pod, for bgp.backend: frr.
#
# The sidecar uses the host network, and listens on BFD's UDP ports. It listens on TCP 179 only for a
# passive, unnumbered or link-local peer, which conflicts with Calico's BGP and with kube-router.
# Do not use it on nodes where the host, MetalLB or frr-k8s already runs FRR. Let that FRR run the
# sessions instead ("On the host" in docs/reference/frr.md).
#
#   kubectl apply -k manifests/bgp-frr
#
# Set your FRR image under images below. It needs FRR 8.4 or newer, vtysh, and Python 3.9 or newer,
# which FRR's official images have. Prefer FRR 10.3.1 or newer (docs/reference/frr.md).
# For BGP passwords, replace ../base with ../bgp.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kube-system
resources:
- ../base
patches:
- path: frr.yaml
configMapGenerator:
- name: announcer-frr
  files: [reload.py]
  options:
    disableNameSuffixHash: true
    labels: {app.kubernetes.io/part-of: ccm-baremetal}
images:
- name: frr
  newName: frr # your image
  newTag: 8.4.4
