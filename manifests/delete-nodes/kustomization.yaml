# Permission to delete Nodes, without which nodes.deleteGone has no effect. Apply it in addition to
# manifests/base: kubectl apply -k manifests/delete-nodes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kube-system
labels:
- pairs: {app.kubernetes.io/part-of: ccm-baremetal}
resources:
- rbac.yaml
