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
- path: ccm-dead-nodes.yaml
- path: ccm-deployment.yaml
- path: ccm-rbac.yaml
- path: ccm-tolerations.yaml
  target: {kind: Deployment, name: ccm-baremetal}
