# shellcheck shell=bash
# Finds out what Helm will change, from a dry run. Requires cluster.sh and connect.sh.

# dry_run CHART FLAG... renders the release on the server, for the functions below. That catches
# invalid values, an unsupported Kubernetes version, and objects that the release does not own.
dry_run() {
	helm upgrade "${release:?}" "$@" --dry-run=server --output json >"${work:?}/release.json" ||
		stop "Helm refuses this installation, and nothing was changed. docs/reference/chart.md lists the values." \
			"If a KEY=null has already removed its value, leave it out."
	read_json "$work/release.json" 'jsonpath={.json.manifest}' >"$work/rendered"
}

# rendered TEMPLATE prints the dry run's output for one template.
rendered() { sed -n "\\|^# Source: $release/templates/$1\$|,/^---/p" "$work/rendered"; }

renders_announcers() { [ -n "$(rendered announcer-daemonset.yaml)" ]; }

# announcer_selector prints the announcers' merged nodeSelector, as a label selector.
announcer_selector() {
	# shellcheck disable=SC2016 # the variables belong to the template
	rendered announcer-daemonset.yaml |
		query 'go-template={{range $key, $value := .spec.template.spec.nodeSelector}}{{$key}}={{$value}},{{end}}' | sed 's/,$//'
}

# compare_values sets value_changes to a line "- KEY=VALUE" for each Helm value that the release
# loses, and a line "+ KEY=VALUE" for each that it gains.
compare_values() {
	: >"$work/values-before"
	if [ -n "${release_status?}" ]; then
		installed_values json >"$work/values.json"
		list_values "$work/values.json" .json >"$work/values-before"
	fi
	list_values "$work/release.json" .json.config >"$work/values-after"
	# shellcheck disable=SC2034 # deploy reads it
	value_changes=$({ diff -U 0 "$work/values-before" "$work/values-after" || true; } | sed -n '3,$s/^[-+]/  & /p')
}

# list_values FILE FIELD prints the Helm values in a field of a JSON file, as lines such as
# ccm.replicas=3. It omits the two defaults that deploy always sets, and the contents of config,
# which get a diff of their own.
list_values() {
	# A template takes only one argument, so awk keeps the path: ">KEY" descends, and "<" returns.
	# shellcheck disable=SC2016 # the variables belong to the template
	local walk='{{define "walk"}}{{$type := printf "%T" .}}
		{{- if eq $type "map[string]interface {}"}}
			{{- range $key, $value := .}}>.{{println $key}}{{template "walk" $value}}{{println "<"}}{{end}}
		{{- else if eq $type "[]interface {}"}}
			{{- range $index, $value := .}}>{{printf "[%d]\n" $index}}{{template "walk" $value}}{{println "<"}}{{end}}
		{{- else if eq $type "string"}}={{printf "%q\n" .}}
		{{- else if eq $type "<nil>"}}={{println "null"}}
		{{- else}}={{println .}}{{end}}
	{{- end}}'
	read_json "$1" "go-template=$walk{{with $2}}{{template \"walk\" .}}{{end}}" | awk '
		/^>/ {depth++; path[depth] = path[depth - 1] substr($0, 2)}
		/^</ {depth--}
		/^=/ {print substr(path[depth], 2) $0}' |
		sed -E -e '/^(image\.tag=""|namespaceOverride=""|config=null)$/d' -e 's/^config[.=].*/config=.../' | uniq
}
