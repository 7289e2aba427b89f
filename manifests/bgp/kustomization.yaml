# manifests/base for BGP sessions with passwords: the announcer may also read the Secrets listed in
# secrets.yaml. BGP without passwords needs only manifests/base.
#
#   kubectl apply -k manifests/bgp
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kube-system
resources:
- ../base
- secrets.yaml
