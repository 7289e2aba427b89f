{{- define "image" -}}
{{- $v := .root.Values.image -}}
{{- if $v.registry }}{{ $v.registry }}/{{ end }}{{ .name }}:{{ $v.tag | default .root.Chart.AppVersion }}
{{- end -}}

{{- /* The two programs look into kube-system unless they are told otherwise. */ -}}
{{- define "namespaceFlag" -}}
{{- if ne .Release.Namespace "kube-system" }}
- --namespace={{ .Release.Namespace }}
{{- end }}
{{- end -}}

{{- define "pullSecrets" -}}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
{{- range . }}
- name: {{ . }}
{{- end }}
{{- end }}
{{- end -}}

{{- /* Labels and annotations of a pod. Selectors rely on our own labels, so these win. */ -}}
{{- define "podMetadata" -}}
labels: {{ merge .own (.values.podLabels | default dict) | toJson }}
{{- with .values.podAnnotations }}
annotations: {{ toJson . }}
{{- end }}
{{- end -}}

{{- /* After helm upgrade --reuse-values a key may be missing. */ -}}
{{- define "scheduling" -}}
nodeSelector: {{ merge (dict "kubernetes.io/os" "linux") (.nodeSelector | default dict) | toJson }}
{{- with dig "priorityClassName" "system-node-critical" . }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end -}}

{{- define "port" -}}
{{ .Values.ccm.port | default 7959 }}
{{- end -}}

{{- define "labels" -}}
{{ merge (dict "app.kubernetes.io/part-of" "ccm-baremetal") (.labels | default dict) | toJson }}
{{- end -}}
