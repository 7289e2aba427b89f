{{- with get .Values "config" }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: ccm-baremetal
  namespace: {{ $.Release.Namespace }}
  labels: {app.kubernetes.io/part-of: ccm-baremetal}
data:
  config.yaml: |
    {{- ternary . (toYaml .) (kindIs "string" .) | nindent 4 }}
{{- end }}
