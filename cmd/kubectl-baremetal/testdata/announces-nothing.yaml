apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools:
- {name: lan, addresses: [192.0.2.100-192.0.2.103]}
- {name: spare, addresses: [192.0.2.200-192.0.2.203]}
advertisements: [{pools: [spare], layer2: {}}]
