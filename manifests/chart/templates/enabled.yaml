{{- /* Helm leaves a disabled dependency out before it renders it. So nothing has read the value if this is reached. */ -}}
{{- if eq (get .Values "enabled" | toString) "false" }}
{{- fail "enabled is false, but nothing reads it: give the dependency \"condition: ccm-baremetal.enabled\" in the parent's Chart.yaml" }}
{{- end }}
