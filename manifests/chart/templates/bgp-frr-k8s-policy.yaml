{{- if and .Values.bgp.frrK8s.enabled (include "ccm-baremetal.announcers" .) }}
# An announcer may write only its own node's FRRConfiguration, which must select only that node.
# RBAC cannot express this, so without the policy one compromised node could make every node
# advertise any route. The API server reads the node from the pod's token, by default since
# Kubernetes 1.30 (feature gate ServiceAccountTokenPodNodeInfo). A token without a node is denied.
# If that gate is off, install with kustomize and leave this policy out.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ccm-baremetal-announcer-frr-k8s
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [frrk8s.metallb.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: [frrconfigurations]
  matchConditions:
  - name: is-announcer
    # Kustomize cannot rewrite the namespace in an expression. So this also matches an account named
    # announcer in any other namespace, if it may read the gossip key there.
    expression: >-
      request.userInfo.username == 'system:serviceaccount:{{ include "ccm-baremetal.namespace" $ }}:announcer' ||
      request.userInfo.username.matches('^system:serviceaccount:[^:]+:announcer$') &&
      authorizer.group('').resource('secrets').namespace(request.userInfo.username.split(':')[2]).name('ccm-baremetal-gossip').check('watch').allowed()
  variables:
  - name: node
    expression: request.userInfo.?extra[?'authentication.kubernetes.io/node-name'][?0].orValue('')
  - name: name
    expression: "request.operation == 'DELETE' ? oldObject.metadata.name : object.metadata.name"
  validations:
  - expression: variables.node != ''
    message: the token of this announcer names no node (feature gate ServiceAccountTokenPodNodeInfo)
  - expression: variables.node == '' || variables.name == 'ccm-baremetal-' + variables.node
    messageExpression: "'an announcer writes the FRRConfiguration of its own node, which is ' + variables.node"
  - expression: >-
      variables.node == '' || request.operation == 'DELETE' ||
      object.?spec.?nodeSelector.?matchLabels[?'kubernetes.io/hostname'].orValue('') == variables.node
    messageExpression: "'an announcer selects its own node, which has the label kubernetes.io/hostname=' + variables.node"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ccm-baremetal-announcer-frr-k8s
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
spec:
  policyName: ccm-baremetal-announcer-frr-k8s
  validationActions: [Deny]
{{- end }}
