{{- /*
A parent chart and all its dependencies share one set of template names, so ours have a prefix.
After helm upgrade --reuse-values a newer value may be missing, so read newer values with get or dig.
*/ -}}
{{- define "ccm-baremetal.namespace" -}}
{{ get .Values "namespaceOverride" | default .Release.Namespace }}
{{- end -}}

{{- /* Empty if the announcers are left out. */ -}}
{{- define "ccm-baremetal.announcers" -}}
{{ if dig "enabled" true .Values.announcer }}true{{ end }}
{{- end -}}

{{- /* "true" if nodes.<name> is on, and otherwise empty. It defaults to nodes.manage. */ -}}
{{- define "ccm-baremetal.nodeFeature" -}}
{{- $value := get .nodes .name -}}
{{ if ternary $value .nodes.manage (kindIs "bool" $value) }}true{{ end }}
{{- end -}}

{{- define "ccm-baremetal.initializesNodes" -}}
{{ include "ccm-baremetal.nodeFeature" (dict "nodes" .Values.nodes "name" "initialize") }}
{{- end -}}

{{- define "ccm-baremetal.marksDeadPods" -}}
{{ include "ccm-baremetal.nodeFeature" (dict "nodes" .Values.nodes "name" "markDeadPods") }}
{{- end -}}

{{- /* The value of --controllers. Empty if all of them run. */ -}}
{{- define "ccm-baremetal.controllers" -}}
{{- $initializes := include "ccm-baremetal.initializesNodes" . -}}
{{- $marks := include "ccm-baremetal.marksDeadPods" . -}}
{{- if not (and $initializes $marks) -}}
configuration-controller,gossip-key-controller,service-lb-controller
{{- if $initializes }},cloud-node-controller,cloud-node-lifecycle-controller,node-label-controller{{ end }}
{{- if $marks }},dead-node-controller,replica-spread-controller{{ end }}
{{- end -}}
{{- end -}}

{{- /* Digests are keyed by name and tag, so a stale digest cannot pin an upgrade to the old image. */ -}}
{{- define "ccm-baremetal.image" -}}
{{- $v := .root.Values.image -}}
{{- $image := printf "%s:%s" .name ($v.tag | default .root.Chart.AppVersion) -}}
{{- if $v.registry }}{{ $image = printf "%s/%s" $v.registry $image }}{{ end -}}
{{ $image }}{{ with get (get $v "digests" | default dict) $image }}@{{ . }}{{ end }}
{{- end -}}

{{- /* The text of a file of the chart. Helm itself treats a missing file as empty. */ -}}
{{- define "ccm-baremetal.file" -}}
{{- $remedy := "Copy the whole directory manifests/chart, and check that no ignore rule excludes the file." -}}
{{ .root.Files.Get .path | required (printf "The chart lacks %s. %s" .path $remedy) }}
{{- end -}}

{{- /* Both programs default to kube-system. */ -}}
{{- define "ccm-baremetal.namespaceFlag" -}}
{{- if ne (include "ccm-baremetal.namespace" .) "kube-system" }}
- --namespace={{ include "ccm-baremetal.namespace" $ }}
{{- end }}
{{- end -}}

{{- define "ccm-baremetal.pullSecrets" -}}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
{{- range . }}
- name: {{ . }}
{{- end }}
{{- end }}
{{- end -}}

{{- /* Labels and annotations of a pod. Selectors rely on our own labels, so these win. */ -}}
{{- define "ccm-baremetal.podMetadata" -}}
labels: {{ merge .own (.values.podLabels | default dict) | toJson }}
{{- with .values.podAnnotations }}
annotations: {{ toJson . }}
{{- end }}
{{- end -}}

{{- define "ccm-baremetal.scheduling" -}}
nodeSelector: {{ merge (dict "kubernetes.io/os" "linux") (.nodeSelector | default dict) | toJson }}
{{- with dig "priorityClassName" "system-node-critical" . }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end -}}

{{- define "ccm-baremetal.port" -}}
{{ .Values.ccm.port | default 7959 }}
{{- end -}}

{{- define "ccm-baremetal.labels" -}}
{{ merge (dict "app.kubernetes.io/part-of" "ccm-baremetal") (.labels | default dict) | toJson }}
{{- end -}}

{{- /* Pod settings shared by the controller and the check-config Job. */ -}}
{{- define "ccm-baremetal.controllerPod" -}}
{{ include "ccm-baremetal.scheduling" .Values.ccm }}
{{- if .Values.ccm.hostNetwork }}
hostNetwork: true # it must run before the CNI is ready
dnsPolicy: Default
{{- end }}
{{- include "ccm-baremetal.pullSecrets" . }}
tolerations: # the taints of a new cluster, but not those of a dead or drained node
- {key: node-role.kubernetes.io/control-plane, operator: Exists}
- {key: node-role.kubernetes.io/etcd, operator: Exists} # Rancher sets this taint on its servers
- {key: CriticalAddonsOnly, operator: Exists}
- {key: node.cloudprovider.kubernetes.io/uninitialized, operator: Exists}
- {key: node.cluster.x-k8s.io/uninitialized, operator: Exists}
- {key: node.cilium.io/agent-not-ready, operator: Exists} # Cilium waits for the Node's address
- {key: node.kubernetes.io/network-unavailable, operator: Exists, effect: NoSchedule}
{{- if include "ccm-baremetal.initializesNodes" . }}
- {key: node.kubernetes.io/not-ready, operator: Exists}
{{- end }}
- {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
{{- with .Values.ccm.tolerations }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- /*
The text of the configuration. Helm reads values as YAML 1.1, where off means false. So this puts
off back for the keys that take it.
*/ -}}
{{- define "ccm-baremetal.config" -}}
{{- if kindIs "string" .Values.config -}}
{{ .Values.config }}
{{- else -}}
{{ regexReplaceAll "(?m)^( *(conflictDetection|dataPathCheck|quorum|synCheck)): false$" (toYaml .Values.config) "${1}: \"off\"" }}
{{- end -}}
{{- end -}}
