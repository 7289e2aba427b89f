# The registry that make deploy runs on each node's loopback if REGISTRY is not set. It has no
# authentication, so any process in a node's network namespace can write to it.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ccm-baremetal-trial-registry
  labels: {app.kubernetes.io/name: ccm-baremetal-trial-registry}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: ccm-baremetal-trial-registry}}
  updateStrategy: {rollingUpdate: {maxUnavailable: 100%}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ccm-baremetal-trial-registry}
      annotations:
        # Replaces the image's own configuration, which listens on every interface.
        config: |
          version: 0.1
          log: {level: warn, accesslog: {disabled: true}}
          storage: {filesystem: {rootdirectory: /var/lib/registry}}
          http: {addr: "127.0.0.1:7955"}
    spec:
      hostNetwork: true
      dnsPolicy: Default
      automountServiceAccountToken: false
      enableServiceLinks: false # a Service named registry would set REGISTRY_* variables
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{operator: Exists}]
      terminationGracePeriodSeconds: 1
      containers:
      - name: registry
        image: registry:2.8.3
        command: [registry, serve, /config/config.yaml]
        readinessProbe:
          httpGet: {host: 127.0.0.1, port: 7955, path: /v2/}
          periodSeconds: 2
        resources:
          requests: {cpu: 10m, memory: 32Mi}
        securityContext:
          runAsUser: 0 # the kubelet creates the directory for root
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
        volumeMounts:
        - {name: config, mountPath: /config}
        - {name: images, mountPath: /var/lib/registry}
      volumes:
      - name: config
        downwardAPI:
          items: [{path: config.yaml, fieldRef: {fieldPath: "metadata.annotations['config']"}}]
      - name: images # a graceful shutdown replaces the pod, so an emptyDir would not last
        hostPath: {path: /var/lib/ccm-baremetal-trial-registry, type: DirectoryOrCreate}
