# Generated from manifests/chart/templates/announcer-daemonset.yaml by make update.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: announcer
  labels: {app.kubernetes.io/name: announcer}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: announcer}}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 10%} # rounded up; a new announcer is Ready after its hold-down (settling)
  template:
    metadata:
      labels: {"app.kubernetes.io/name":"announcer"}
    spec:
      serviceAccountName: announcer
      nodeSelector: {"kubernetes.io/os":"linux"}
      priorityClassName: "system-node-critical"
      hostNetwork: true # it responds to ARP on the node's interfaces
      dnsPolicy: Default
      tolerations: [{"operator":"Exists"}]
      terminationGracePeriodSeconds: 30 # a handover takes up to 2 s, and the BGP shutdown up to 22 s
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: announcer
        image: announcer:v0.21.0
        imagePullPolicy: IfNotPresent
        args:
        - --record=/var/lib/ccm-baremetal/record
        - --datapath
        env:
        - name: NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        ports:
        - {name: gossip-tcp, containerPort: 7956, protocol: TCP}
        - {name: gossip-udp, containerPort: 7956, protocol: UDP}
        - {name: http, containerPort: 7957}
        livenessProbe: # on loopback, because a host may remove the Node's IP while its interface has no carrier
          httpGet: {host: 127.0.0.1, path: /healthz, port: http}
          initialDelaySeconds: 10
          periodSeconds: 10
          timeoutSeconds: 5
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 5
          timeoutSeconds: 5
        securityContext:
          runAsUser: 0 # Kubernetes gives added capabilities to root only
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
            add: [NET_RAW, NET_ADMIN, BPF] # raw sockets for ARP and NDP, and nftables; BPF is used only with Cilium and Calico
        resources:
          requests:
            cpu: 50m
            memory: 82Mi
        volumeMounts:
        - {name: record, mountPath: /var/lib/ccm-baremetal}
      volumes:
      - name: record # the node's history of starts, stops and crashes, which must outlive the pod
        hostPath: {path: /var/lib/ccm-baremetal, type: DirectoryOrCreate}
