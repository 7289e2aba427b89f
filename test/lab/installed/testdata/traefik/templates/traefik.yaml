apiVersion: apps/v1
kind: Deployment
metadata: {name: traefik}
spec:
  replicas: {{ .Values.deployment.replicas }}
  minReadySeconds: {{ .Values.deployment.minReadySeconds }}
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  selector: {matchLabels: {app.kubernetes.io/name: traefik}}
  template:
    metadata: {labels: {app.kubernetes.io/name: traefik}}
    spec:
      serviceAccountName: traefik
      dnsPolicy: Default # the lab has no DNS
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints: {{ toJson .Values.topologySpreadConstraints }}
      volumes:
      - {name: tmp, emptyDir: {}}
      {{- if .Values.providers.file.enabled }}
      - {name: dynamic, configMap: {name: traefik-file-provider}}
      {{- end }}
      containers:
      - name: traefik
        image: traefik:lab
        args:
        - --global.checkNewVersion=false
        - --global.sendAnonymousUsage=false
        - --entryPoints.traefik.address=:8080
        - --entryPoints.web.address=:8000
        - --entryPoints.websecure.address=:8443
        - --entryPoints.websecure.http.tls=true
        - --ping=true
        - --providers.kubernetesIngress.ingressEndpoint.publishedService={{ .Release.Namespace }}/traefik
        {{- if .Values.providers.file.enabled }}
        - --providers.file.directory=/etc/traefik/dynamic
        {{- end }}
        ports:
        - {name: web, containerPort: 8000}
        - {name: websecure, containerPort: 8443}
        readinessProbe:
          httpGet: {path: /ping, port: 8080}
          initialDelaySeconds: {{ .Values.readinessProbe.initialDelaySeconds }}
          periodSeconds: 10
          timeoutSeconds: 2
          failureThreshold: {{ .Values.readinessProbe.failureThreshold }}
        lifecycle: {{ toJson .Values.deployment.lifecycle }}
        resources: {{ toJson .Values.resources }}
        volumeMounts:
        - {name: tmp, mountPath: /tmp}
        {{- if .Values.providers.file.enabled }}
        - {name: dynamic, mountPath: /etc/traefik/dynamic}
        {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: traefik
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: LoadBalancer
  selector: {app.kubernetes.io/name: traefik}
  ports:
  - {name: web, port: 80, targetPort: web}
  - {name: websecure, port: 443, targetPort: websecure}
  {{- with .Values.service.spec }}{{ toYaml . | nindent 2 }}{{ end }}
{{- if .Values.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: traefik}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: traefik}}
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
{{- end }}
{{- if .Values.providers.file.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: traefik-file-provider}
data:
  config.yml: {{ toYaml .Values.providers.file.content | quote }}
{{- end }}
