{{- if get .Values "config" }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: ccm-baremetal
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
data:
  config.yaml: |
    {{- include "ccm-baremetal.config" . | nindent 4 }}
{{- end }}
