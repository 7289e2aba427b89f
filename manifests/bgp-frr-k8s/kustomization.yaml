# manifests/base for bgp.backend: frr-k8s. The announcer may also write FRRConfigurations, and read
# frr-k8s's status objects and the Secrets listed in rbac.yaml. frr-k8s must already be installed in
# the namespace frr-k8s-system.
#
#   kubectl apply -k manifests/bgp-frr-k8s
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../base
- rbac.yaml
- policy.yaml
