# Installs both programs: kubectl apply -k manifests/base
#
# It contains no configuration, so an upgrade never overwrites yours. manifests/example adds a
# configuration to start from.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kube-system
labels:
- pairs: {app.kubernetes.io/part-of: ccm-baremetal}
resources:
- ccm-rbac.yaml
- ccm-dead-nodes.yaml
- ccm-policy.yaml
- ccm-deployment.yaml
- ccm-protection.yaml
- announcer-rbac.yaml
- announcer-policy.yaml
- announcer-daemonset.yaml
- source-ranges-policy.yaml
