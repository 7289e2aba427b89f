{{- if (.Values.prometheusRule).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: ccm-baremetal
  namespace: {{ include "ccm-baremetal.namespace" $ }}
  labels: {{ include "ccm-baremetal.labels" .Values.prometheusRule }}
spec:
  groups:
  {{- range (.Files.Get "files/alerts.yaml" | fromYaml).groups }}
  {{- if or (ne .name "announcer") (include "ccm-baremetal.announcers" $) }}
  {{- list . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
{{- end }}
