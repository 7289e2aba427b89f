apiVersion: apps/v1
kind: Deployment
metadata:
  name: ccm-baremetal
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/name: ccm-baremetal, app.kubernetes.io/part-of: ccm-baremetal}
spec:
  replicas: {{ .Values.ccm.replicas }} # a standby replaces the leader within 15 s
  minReadySeconds: 10 # a pod that crashes soon after startup must not replace a working pod
  selector: {matchLabels: {app.kubernetes.io/name: ccm-baremetal}}
  template:
    metadata:
      {{- include "ccm-baremetal.podMetadata" (dict "own" (dict "app.kubernetes.io/name" "ccm-baremetal") "values" .Values.ccm) | nindent 6 }}
    spec:
      serviceAccountName: ccm-baremetal
      {{- include "ccm-baremetal.controllerPod" . | nindent 6 }}
      affinity:
        {{- $affinity := .Values.ccm.affinity | default dict }}
        {{- with $affinity }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if not (hasKey $affinity "nodeAffinity") }}
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 1
            preference:
              matchExpressions: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
        {{- end }}
        {{- if not (hasKey $affinity "podAntiAffinity") }}
        podAntiAffinity:
          # Only preferred, because a cluster may have just one working node.
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {app.kubernetes.io/name: ccm-baremetal}}
        {{- end }}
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
        image: {{ include "ccm-baremetal.image" (dict "root" . "name" "ccm-baremetal") }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        args: [--version]
        ports: [{name: https, containerPort: {{ include "ccm-baremetal.port" . }}}]
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          {{- toYaml .Values.ccm.resources | nindent 10 }}
      containers:
      - name: ccm-baremetal
        image: {{ include "ccm-baremetal.image" (dict "root" . "name" "ccm-baremetal") }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        args:
        - --leader-elect
        - --secure-port={{ include "ccm-baremetal.port" . }}
        - --permit-port-sharing
        {{- with include "ccm-baremetal.controllers" . }}
        - --controllers={{ . }}
        {{- end }}
        {{- include "ccm-baremetal.namespaceFlag" . | nindent 8 }}
        {{- if .Values.observeOnly }}
        - --observe-only
        {{- end }}
        {{- with .Values.ccm.extraArgs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        startupProbe: # passes once the API server responds; exec, because the replicas share the port
          exec: {command: [/ccm-baremetal, probe]}
          periodSeconds: 3
          timeoutSeconds: 5
          failureThreshold: 300
        livenessProbe: # a missing configuration must not cause a restart
          httpGet: {path: "/healthz?exclude=configuration-controller", port: {{ include "ccm-baremetal.port" . }}, scheme: HTTPS}
          initialDelaySeconds: 20
          periodSeconds: 10
          timeoutSeconds: 5
        readinessProbe:
          httpGet: {path: /healthz, port: {{ include "ccm-baremetal.port" . }}, scheme: HTTPS}
          periodSeconds: 5
          timeoutSeconds: 5
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          {{- toYaml .Values.ccm.resources | nindent 10 }}
