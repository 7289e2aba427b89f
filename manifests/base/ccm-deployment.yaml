# Generated from manifests/chart/templates/ccm-deployment.yaml by make update.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ccm-baremetal
  labels: {app.kubernetes.io/name: ccm-baremetal}
spec:
  replicas: 2 # a standby replaces the leader within 15 s
  minReadySeconds: 10 # a pod that crashes soon after startup must not replace a working pod
  selector: {matchLabels: {app.kubernetes.io/name: ccm-baremetal}}
  template:
    metadata:
      labels: {"app.kubernetes.io/name":"ccm-baremetal"}
    spec:
      serviceAccountName: ccm-baremetal
      nodeSelector: {"kubernetes.io/os":"linux"}
      priorityClassName: "system-node-critical"
      hostNetwork: true # it must run before the CNI is ready
      dnsPolicy: Default
      tolerations: # the taints of a new cluster, but not those of a dead or drained node
      - {key: node-role.kubernetes.io/control-plane, operator: Exists}
      - {key: node-role.kubernetes.io/etcd, operator: Exists} # Rancher sets this taint on its servers
      - {key: CriticalAddonsOnly, operator: Exists}
      - {key: node.cloudprovider.kubernetes.io/uninitialized, operator: Exists}
      - {key: node.cluster.x-k8s.io/uninitialized, operator: Exists}
      - {key: node.cilium.io/agent-not-ready, operator: Exists} # Cilium waits for the Node's address
      - {key: node.kubernetes.io/network-unavailable, operator: Exists, effect: NoSchedule}
      - {key: node.kubernetes.io/not-ready, operator: Exists}
      - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 1
            preference:
              matchExpressions: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
        podAntiAffinity:
          # Only preferred, because a cluster may have just one working node.
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {app.kubernetes.io/name: ccm-baremetal}}
      topologySpreadConstraints: # outweighs the preference for the control plane
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: {matchLabels: {app.kubernetes.io/name: ccm-baremetal}}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      # Declares the port for monitoring. On the main container it would reserve a hostPort, and
      # keep a second replica off the node. make deploy reads the installed commit from this
      # container's log.
      initContainers:
      - name: port
        image: ccm-baremetal:v0.21.0
        imagePullPolicy: IfNotPresent
        args: [--version]
        ports: [{name: https, containerPort: 7959}]
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          requests:
            cpu: 20m
            memory: 64Mi
      containers:
      - name: ccm-baremetal
        image: ccm-baremetal:v0.21.0
        imagePullPolicy: IfNotPresent
        args:
        - --leader-elect
        - --secure-port=7959
        - --permit-port-sharing
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        startupProbe: # passes once the API server responds; exec, because the replicas share the port
          exec: {command: [/ccm-baremetal, probe]}
          periodSeconds: 3
          timeoutSeconds: 5
          failureThreshold: 300
        livenessProbe: # a missing configuration must not cause a restart
          httpGet: {path: "/healthz?exclude=configuration-controller", port: 7959, scheme: HTTPS}
          initialDelaySeconds: 20
          periodSeconds: 10
          timeoutSeconds: 5
        readinessProbe:
          httpGet: {path: /healthz, port: 7959, scheme: HTTPS}
          periodSeconds: 5
          timeoutSeconds: 5
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          requests:
            cpu: 20m
            memory: 64Mi
