{{- if include "ccm-baremetal.announcers" . }}
{{- $frr := and (eq .Values.bgp.backend "frr") (not .Values.observeOnly) }}{{/* a dry run has no sessions */}}
{{- /* The value null makes Helm drop the key with its default, so only false turns the rules off. */}}
{{- $datapath := and (ne (get .Values "datapath" | toString) "false") (not .Values.observeOnly) }}
{{- $bpf := and $datapath (ne (get .Values "bpf" | toString) "false") }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: announcer
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/name: announcer, app.kubernetes.io/part-of: ccm-baremetal}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: announcer}}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: {{ if .Values.observeOnly }}100%{{ else }}{{ .Values.announcer.maxUnavailable }}{{ end }}} # rounded up; a new announcer is Ready after its hold-down (settling)
  template:
    metadata:
      {{- include "ccm-baremetal.podMetadata" (dict "own" (dict "app.kubernetes.io/name" "announcer") "values" .Values.announcer) | nindent 6 }}
    spec:
      serviceAccountName: announcer
      {{- include "ccm-baremetal.scheduling" .Values.announcer | nindent 6 }}
      hostNetwork: true # it responds to ARP on the node's interfaces
      dnsPolicy: Default
      tolerations: {{ .Values.announcer.tolerations | default (list (dict "operator" "Exists")) | toJson }}
      {{- with .Values.announcer.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      {{- include "ccm-baremetal.pullSecrets" . | nindent 6 }}
      terminationGracePeriodSeconds: 30 # a handover takes up to 2 s, and the BGP shutdown up to 22 s
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      {{- if $frr }}
      initContainers:
      - name: frr
        image: {{ .Values.bgp.frr.image }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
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
          {{- toYaml .Values.bgp.frr.resources | nindent 10 }}
        volumeMounts:
        - {name: frr, mountPath: /run/ccm-baremetal/frr}
        - {name: frr-run, mountPath: /run/frr}
        - {name: frr-scripts, mountPath: /scripts, readOnly: true}
      {{- end }}
      containers:
      - name: announcer
        image: {{ include "ccm-baremetal.image" (dict "root" . "name" "announcer") }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        args:
        - --record=/var/lib/ccm-baremetal/record
        {{- include "ccm-baremetal.namespaceFlag" . | nindent 8 }}
        {{- if and .Values.bgp.frrK8s.enabled (ne .Values.bgp.frrK8s.namespace "frr-k8s-system") }}
        - --frr-k8s-namespace={{ .Values.bgp.frrK8s.namespace }}
        {{- end }}
        {{- if $datapath }}
        - --datapath
        {{- end }}
        {{- if .Values.observeOnly }}
        - --observe-only
        - --cloud-config=/etc/ccm-baremetal/config.yaml
        {{- end }}
        {{- with .Values.announcer.extraArgs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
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
            add: [NET_RAW{{ if $datapath }}, NET_ADMIN{{ end }}{{ if $bpf }}, BPF{{ end }}] # raw sockets for ARP and NDP{{ if $datapath }}, and nftables{{ end }}{{ if $bpf }}; BPF is used only with Cilium and Calico{{ end }}
        resources:
          {{- toYaml .Values.announcer.resources | nindent 10 }}
        volumeMounts:
        {{- if $frr }}
        - {name: frr, mountPath: /run/ccm-baremetal/frr}
        {{- end }}
        - {name: record, mountPath: /var/lib/ccm-baremetal}
        {{- if .Values.observeOnly }}
        - {name: config, mountPath: /etc/ccm-baremetal, readOnly: true}
        {{- end }}
      volumes:
      {{- if $frr }}
      - name: frr # shared with the announcer; in memory because it contains BGP passwords
        emptyDir: {medium: Memory}
      - name: frr-run # FRR's own sockets
        emptyDir: {}
      - name: frr-scripts
        configMap: {name: announcer-frr}
      {{- end }}
      - name: record # the node's history of starts, stops and crashes, which must outlive the pod
        hostPath: {path: /var/lib/ccm-baremetal, type: DirectoryOrCreate}
      {{- if .Values.observeOnly }}
      - name: config # the user's ConfigMap, because a dry run stores no accepted configuration
        configMap: {name: ccm-baremetal}
      {{- end }}
{{- end }}
