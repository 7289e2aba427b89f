# Generated from manifests/chart/templates/ccm-policy.yaml by make update.
# Restricts the controller's permissions for Secrets and pods. It is needed even without
# ccm-dead-nodes.yaml, because the controller may always create Secrets.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ccm-baremetal-dead-nodes
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [pods/status]}
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods/eviction, secrets]}
  matchConditions:
  - name: is-controller
    # Matches any namespace, because kustomize cannot rewrite the namespace in an expression.
    expression: request.userInfo.username.matches('^system:serviceaccount:[^:]+:ccm-baremetal$')
  variables: # dyn lets an expression compare all fields, including future ones
  - {name: kind, expression: request.kind.kind}
  - {name: old, expression: dyn(oldObject)}
  - {name: new, expression: dyn(object)}
  validations:
  - expression: >-
      variables.kind != 'Pod' ||
      variables.old.status.conditions.exists(c, c.type == 'Ready' && c.status == 'True') &&
      variables.new.status.conditions.filter(c, c.type == 'Ready').map(c, c.status + ' ' + c.?reason.orValue('')) == ['False CCMBaremetalNodeDead']
    message: ccm-baremetal only changes a pod's Ready from True to False, with the reason CCMBaremetalNodeDead
  - expression: >-
      variables.kind != 'Pod' ||
      variables.new.status.conditions.filter(c, c.type != 'Ready') == variables.old.status.conditions.filter(c, c.type != 'Ready')
    message: ccm-baremetal changes no other condition of a pod
  - expression: >-
      variables.kind != 'Pod' ||
      size(variables.new.status) == size(variables.old.status) &&
      variables.new.status.all(k, k == 'conditions' || k in variables.old.status && variables.new.status[k] == variables.old.status[k])
    message: ccm-baremetal changes nothing else in the status of a pod
  - expression: >-
      variables.kind != 'Pod' ||
      ['labels', 'annotations', 'finalizers', 'ownerReferences'].all(k, variables.new.metadata[?k] == variables.old.metadata[?k])
    message: ccm-baremetal does not change the metadata of a pod
  - expression: >-
      variables.kind != 'Eviction' ||
      request.name in request.userInfo.?extra[?'authentication.kubernetes.io/pod-name'].orValue([])
    message: a replica of ccm-baremetal evicts only its own pod
  # Kubernetes would fill a service-account-token Secret with the token of any account.
  - expression: variables.kind != 'Secret' || variables.new.type == 'Opaque'
    message: ccm-baremetal creates only Opaque Secrets
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ccm-baremetal-dead-nodes
spec:
  policyName: ccm-baremetal-dead-nodes
  validationActions: [Deny]
