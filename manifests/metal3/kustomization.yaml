# The permissions for nodes.source: metal3. Apply them in addition to manifests/base, with: kubectl
# apply -k manifests/metal3
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kube-system
labels:
- pairs: {app.kubernetes.io/part-of: ccm-baremetal}
resources:
- rbac.yaml
