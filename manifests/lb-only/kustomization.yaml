# manifests/base for load balancers only, without the permissions and controllers that change Nodes
# or pods. The controller then need not start before the CNI, so it uses the pod network, where its
# NetworkPolicy takes effect.
#
#   kubectl apply -k manifests/lb-only
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kube-system
resources:
- ../base
patches:
# Removes the roles and bindings for pods. The target selects all four, because kubectl 1.32 crashes
# on a patch file with several deletions.
- target: {group: rbac.authorization.k8s.io, name: ccm-baremetal-dead-nodes}
  patch: |
    $patch: delete
    apiVersion: rbac.authorization.k8s.io/v1
    kind: Role
    metadata: {name: ccm-baremetal-dead-nodes}
- path: ccm-deployment.yaml
- path: ccm-rbac.yaml
- path: ccm-tolerations.yaml
  target: {kind: Deployment, name: ccm-baremetal}
