# Add this to the configuration file of Prometheus, as docs/monitoring.md describes. It needs the
# objects of scraper-rbac.yaml.
rule_files: [alerts.yaml]
scrape_configs:
- job_name: announcer
  scheme: https
  tls_config: {insecure_skip_verify: true} # self-signed
  authorization: {credentials_file: /var/run/secrets/ccm-baremetal/token}
  kubernetes_sd_configs: [{role: pod, namespaces: {names: [kube-system]}}]
  relabel_configs:
  - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name]
    regex: announcer
    action: keep
  - source_labels: [__meta_kubernetes_pod_container_port_name]
    regex: http
    action: keep
  - source_labels: [__meta_kubernetes_pod_node_name]
    target_label: instance # alerts name the node
- job_name: ccm-baremetal
  scheme: https
  tls_config: {insecure_skip_verify: true} # self-signed
  authorization: {credentials_file: /var/run/secrets/ccm-baremetal/token}
  kubernetes_sd_configs: [{role: pod, namespaces: {names: [kube-system]}}]
  relabel_configs:
  - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name]
    regex: ccm-baremetal
    action: keep
  - source_labels: [__meta_kubernetes_pod_container_name]
    regex: ccm-baremetal
    action: keep
  # The container names no port. The last rule is for IPv6.
  - source_labels: [__meta_kubernetes_pod_ip]
    regex: "([^:]+)"
    target_label: __address__
    replacement: "$1:7959"
  - source_labels: [__meta_kubernetes_pod_ip]
    regex: "(.*:.*)"
    target_label: __address__
    replacement: "[$1]:7959"
