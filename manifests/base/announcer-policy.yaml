# Generated from manifests/chart/templates/announcer-policy.yaml by make update.
# Restricts the announcers' writes to Services to one condition, ccm-baremetal.io/Announced. RBAC
# lets them patch the whole status, so without this policy one compromised node could redirect the
# traffic of every Service.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ccm-baremetal-announcer
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [services, services/status]
  matchConditions:
  - name: is-announcer
    # Kustomize cannot rewrite the namespace in an expression. So this also matches an account named
    # announcer in any other namespace, if it may read the gossip key there.
    expression: >-
      request.userInfo.username == 'system:serviceaccount:kube-system:announcer' ||
      request.userInfo.username.matches('^system:serviceaccount:[^:]+:announcer$') &&
      authorizer.group('').resource('secrets').namespace(request.userInfo.username.split(':')[2]).name('ccm-baremetal-gossip').check('watch').allowed()
  variables:
  - name: before
    expression: oldObject.?status.?conditions.orValue([]).filter(c, c.type != 'ccm-baremetal.io/Announced')
  - name: after
    expression: object.?status.?conditions.orValue([]).filter(c, c.type != 'ccm-baremetal.io/Announced')
  validations:
  - expression: request.operation == 'UPDATE' && request.subResource == 'status'
    message: an announcer changes nothing but the status of a Service
  - expression: variables.before == variables.after
    message: an announcer changes no condition but ccm-baremetal.io/Announced
  - expression: object.?status.?loadBalancer == oldObject.?status.?loadBalancer
    message: an announcer does not choose addresses
  - expression: object.spec == oldObject.spec
    message: an announcer does not change the spec of a Service
  - expression: >-
      object.metadata.?labels == oldObject.metadata.?labels &&
      object.metadata.?annotations == oldObject.metadata.?annotations &&
      object.metadata.?finalizers == oldObject.metadata.?finalizers &&
      object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
    message: an announcer does not change the metadata of a Service
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ccm-baremetal-announcer
spec:
  policyName: ccm-baremetal-announcer
  validationActions: [Deny]
