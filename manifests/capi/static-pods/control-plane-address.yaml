# Made by announcer control-plane manifest. Replace it on one machine at a time.
apiVersion: v1
kind: Pod
metadata:
  name: control-plane-address
  namespace: kube-system
  labels: {app.kubernetes.io/name: control-plane-address}
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  priority: 2000001000 # the kubelet cannot look the class up
  containers:
  - name: announcer
    image: "${IMAGE_REGISTRY}/announcer:v0.21.0"
    imagePullPolicy: IfNotPresent
    args:
    - "control-plane"
    - "run"
    - "--address=${CONTROL_PLANE_ENDPOINT}"
    env:
    - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
    resources:
      requests: {cpu: 100m, memory: 32Mi}
    livenessProbe:
      httpGet: {host: 127.0.0.1, port: 7961, path: /status}
      initialDelaySeconds: 10
      timeoutSeconds: 10
    securityContext:
      allowPrivilegeEscalation: false
      capabilities: {drop: [ALL], add: [NET_ADMIN, NET_RAW]}
      readOnlyRootFilesystem: true
      seccompProfile: {type: RuntimeDefault}
    volumeMounts:
    - {name: dir-0, mountPath: "/etc/kubernetes", readOnly: true}
    - {name: dir-1, mountPath: "/etc/kubernetes/pki", readOnly: true}
  volumes:
  - {name: dir-0, hostPath: {path: "/etc/kubernetes", type: Directory}}
  - {name: dir-1, hostPath: {path: "/etc/kubernetes/pki", type: Directory}}
