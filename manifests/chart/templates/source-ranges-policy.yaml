# Refuses an edit that leaves new or changed source ranges only in the annotation, if the Service has
# an IP from us. Service proxies ignore that annotation, and Cilium also bypasses our nftables rules.
# A Service without an IP needs no policy: it waits with the reason SourceRangesIgnored.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ccm-baremetal-source-ranges
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
spec:
  failurePolicy: Ignore # an error here must not block the edits of every Service
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [services]}
  matchConditions:
  - name: has-our-ip
    expression: oldObject.?status.?conditions.orValue([]).exists(c, c.type == 'ccm-baremetal.io/Allocated' && c.status == 'True')
  # A Gateway's controller copies the annotation to the Service that it owns, and only the controller
  # would see a refusal. The edit passes unless it removes the field, so that our rules enforce it.
  # Contour sets no owner reference, only the label.
  - name: not-owned-or-had-the-field
    expression: >-
      (size(object.metadata.?ownerReferences.orValue([])) == 0 &&
      !object.metadata.?labels[?'gateway.networking.k8s.io/gateway-name'].hasValue()) ||
      size(oldObject.spec.?loadBalancerSourceRanges.orValue([])) > 0
  variables: # the ranges that are only in the annotation, which the field overrides
  {{- range $name, $service := dict "before" "oldObject" "after" "object" }}
  - name: {{ $name }}
    expression: >-
      size({{ $service }}.spec.?loadBalancerSourceRanges.orValue([])) > 0 ? [] :
      {{ $service }}.metadata.?annotations[?'service.beta.kubernetes.io/load-balancer-source-ranges'].orValue('')
      .split(',').map(r, r.trim()).filter(r, r != '')
  {{- end }}
  validations:
  - expression: variables.after == variables.before || variables.after.all(r, r.endsWith('/0'))
    # After the default reason, Invalid, kubectl apply --force would recreate the Service without its IP.
    reason: Forbidden
    message: >-
      put the source ranges into spec.loadBalancerSourceRanges, because service proxies ignore the annotation
      service.beta.kubernetes.io/load-balancer-source-ranges; to admit every client, remove that annotation
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ccm-baremetal-source-ranges
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
spec:
  policyName: ccm-baremetal-source-ranges
  validationActions: [Deny]
