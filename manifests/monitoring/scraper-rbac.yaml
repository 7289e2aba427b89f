# For a Prometheus that runs as the service account prometheus of the namespace monitoring, and an
# installation in kube-system. See docs/monitoring.md.
#
# Prometheus may discover our pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: find-pods, namespace: kube-system}
rules:
- {apiGroups: [""], resources: [pods], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: find-pods, namespace: kube-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: find-pods}
subjects:
- {kind: ServiceAccount, name: prometheus, namespace: monitoring}
---
# The token for the scrapes may only get /metrics, because whoever intercepts a scrape gets it.
apiVersion: v1
kind: ServiceAccount
metadata: {name: ccm-baremetal-scraper, namespace: monitoring}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: ccm-baremetal-scraper
  namespace: monitoring
  annotations: {kubernetes.io/service-account.name: ccm-baremetal-scraper}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: ccm-baremetal-scraper}
rules:
- {nonResourceURLs: [/metrics], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: ccm-baremetal-scraper}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ccm-baremetal-scraper}
subjects:
- {kind: ServiceAccount, name: ccm-baremetal-scraper, namespace: monitoring}
