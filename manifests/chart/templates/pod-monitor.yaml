{{- if (.Values.podMonitor).enabled }}
{{- $interval := .Values.podMonitor.interval | default "30s" }}
{{- if include "ccm-baremetal.announcers" . }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: announcer
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {{ include "ccm-baremetal.labels" .Values.podMonitor }}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: announcer}}
  podMetricsEndpoints:
  - port: http
    interval: {{ $interval }}
    relabelings: # alerts name the node
    - {action: replace, sourceLabels: [__meta_kubernetes_pod_node_name], targetLabel: instance}
    scheme: https
    tlsConfig: {insecureSkipVerify: true} # each announcer signs its own certificate
    authorization:
      credentials: {name: ccm-baremetal-metrics, key: token}
---
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: ccm-baremetal
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {{ include "ccm-baremetal.labels" .Values.podMonitor }}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: ccm-baremetal}}
  podMetricsEndpoints:
  - interval: {{ $interval }}
    relabelings: # the container declares no port, and VictoriaMetrics ignores exited init containers
    - {action: keep, sourceLabels: [__meta_kubernetes_pod_container_name], regex: ccm-baremetal}
    {{- $port := include "ccm-baremetal.port" . }}
    - {action: replace, sourceLabels: [__meta_kubernetes_pod_ip], regex: "([^:]+)", targetLabel: __address__, replacement: "$1:{{ $port }}"}
    - {action: replace, sourceLabels: [__meta_kubernetes_pod_ip], regex: "(.*:.*)", targetLabel: __address__, replacement: "[$1]:{{ $port }}"}
    scheme: https
    tlsConfig: {insecureSkipVerify: true} # the controller signs its own certificate
    authorization: # a PodMonitor cannot use the token of Prometheus itself
      credentials: {name: ccm-baremetal-metrics, key: token}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ccm-baremetal-metrics
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
metadata:
  name: ccm-baremetal-metrics
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
  annotations: {kubernetes.io/service-account.name: ccm-baremetal-metrics}
type: kubernetes.io/service-account-token
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ccm-baremetal-metrics
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
rules:
- {nonResourceURLs: [/metrics], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ccm-baremetal-metrics
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ccm-baremetal-metrics}
subjects:
- kind: ServiceAccount
  name: ccm-baremetal-metrics
  namespace: {{ include "ccm-baremetal.namespace" $ }}
{{- end }}
