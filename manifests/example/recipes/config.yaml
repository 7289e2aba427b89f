# The configuration for the recipes in this directory. See docs/recipes.md.
apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools:
- name: lan
  addresses: [198.51.100.100-198.51.100.119, "2001:db8:51::1:0/112"]
- name: fixed
  addresses: [198.51.100.50-198.51.100.59]
  autoAssign: false
- name: shop
  addresses: [198.51.100.120-198.51.100.129]
  namespaces: [shop]
  enforceNamespaces: true
  priority: 10
