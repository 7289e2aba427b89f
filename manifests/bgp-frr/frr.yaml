# Adds the FRR sidecar. The shared volume is mounted at the announcer's default --frr-dir.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: announcer
spec:
  template:
    spec:
      initContainers:
      - name: frr
        image: frr
        imagePullPolicy: IfNotPresent
        restartPolicy: Always # a sidecar: it starts before the announcer and stops after it
        command: [python3, /scripts/reload.py, --daemons, /run/ccm-baremetal/frr]
        env:
        - {name: FRR_RUN, value: /run/frr}
        securityContext:
          runAsUser: 0 # Kubernetes gives added capabilities to root only
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
            # FRR's daemons need all of these to start, and then switch to the user frr.
            add: [NET_ADMIN, NET_BIND_SERVICE, NET_RAW, SETGID, SETUID, SYS_ADMIN]
        resources:
          requests: {cpu: 20m, memory: 96Mi}
        volumeMounts:
        - {name: frr, mountPath: /run/ccm-baremetal/frr}
        - {name: frr-run, mountPath: /run/frr}
        - {name: frr-scripts, mountPath: /scripts, readOnly: true}
      containers:
      - name: announcer
        volumeMounts:
        - {name: frr, mountPath: /run/ccm-baremetal/frr}
      volumes:
      - name: frr # shared with the announcer; in memory because it contains BGP passwords
        emptyDir: {medium: Memory}
      - name: frr-run # FRR's own sockets
        emptyDir: {}
      - name: frr-scripts
        configMap: {name: announcer-frr}
