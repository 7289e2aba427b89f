# The accepted ConfigMap as v0.4.0 wrote it, after one renumbering. Never edit it.
apiVersion: v1
data:
  config.yaml: |
    apiVersion: ccm-baremetal.io/v1alpha1
    kind: CloudConfig
    pools:
        - {name: lan, addresses: ["192.168.2.200-192.168.2.220"], exclude: [], reservations: []}
    resolvedFrom: "{\"subnets\":[{\"pool\":\"lan\",\"subnet\":\"192.168.2.0/24\",\"former\":[\"192.168.1.0/24\"]}],\"document\":\"apiVersion: ccm-baremetal.io/v1alpha1\\nkind: CloudConfig\\npools:\\n- {name: lan, hostParts: [0.0.0.200-0.0.0.220]}\\n\"}"
  subnets.json: '[{"pool":"lan","family":"IPv4","subnet":"192.168.2.0/24","voters":{"n1":["eth0"]},"verdict":"InUse"}]'
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/managed-by: ccm-baremetal
  name: ccm-baremetal-accepted
  namespace: kube-system
