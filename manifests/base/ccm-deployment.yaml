# Generated from manifests/chart/templates/ccm-deployment.yaml by make update.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ccm-baremetal
  labels: {app.kubernetes.io/name: ccm-baremetal}
spec:
  replicas: 2 # one leads, the other takes over within 15 s
  minReadySeconds: 10 # one that crashes soon after its start must not replace a working one
  selector: {matchLabels: {app.kubernetes.io/name: ccm-baremetal}}
  template:
    metadata:
      labels: {"app.kubernetes.io/name":"ccm-baremetal","ccm-baremetal.io/shares-host":"true"}
    spec:
      serviceAccountName: ccm-baremetal
      nodeSelector: {"kubernetes.io/os":"linux"}
      priorityClassName: "system-node-critical"
      hostNetwork: true # so that it runs before the CNI does
      dnsPolicy: Default
      tolerations: # what a new cluster has; never a dead node, or one that is drained
      - {key: node-role.kubernetes.io/control-plane, operator: Exists}
      - {key: node-role.kubernetes.io/etcd, operator: Exists} # Rancher taints its servers so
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
          # Pods of older manifests keep others off their host. This has the scheduler look again once they are gone.
          requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels: {app.kubernetes.io/name: ccm-baremetal}
              matchExpressions: [{key: ccm-baremetal.io/shares-host, operator: DoesNotExist}]
          # Only preferred: one node may be all that there is, or all that is left.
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
      # Names the port for monitoring. Named below, it would keep a second replica off the host.
      initContainers:
      - name: port
        image: ccm-baremetal:v0.7.0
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
        image: ccm-baremetal:v0.7.0
        imagePullPolicy: IfNotPresent
        args:
        - --leader-elect
        - --secure-port=7959
        - --permit-port-sharing
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        startupProbe: # passes once the API server has answered; on the shared port, another replica could answer
          exec: {command: [/ccm-baremetal, probe]}
          periodSeconds: 3
          timeoutSeconds: 5
          failureThreshold: 300
        livenessProbe: # a missing configuration is no reason for a restart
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
