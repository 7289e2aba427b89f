{{- /* Helm never renders a disabled dependency. If enabled is false here, the parent has no condition for it. */ -}}
{{- if eq (get .Values "enabled" | toString) "false" }}
{{- fail "enabled is false, but nothing reads it: give the dependency \"condition: ccm-baremetal.enabled\" in the parent's Chart.yaml" }}
{{- end }}
