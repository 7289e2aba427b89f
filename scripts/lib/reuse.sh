# shellcheck shell=bash
# Decides whether deploy can reuse the installed images, so that a configuration change builds and
# pushes nothing. Any doubt, including a failed query, leads to a build. Requires build.sh,
# cluster.sh, connect.sh, loopback.sh, values.sh and wait.sh.

# reason_to_build WORKLOAD... prints why the images must be built, or nothing if the workloads
# (such as daemonset/announcer) already run the images of this checkout.
reason_to_build() {
	local workload image pods commit
	if [ "${release_status?}" != deployed ]; then
		echo "the Helm release is ${release_status:-not installed}"
		return
	fi
	commit=$(scripts/version --commit)
	if [ -z "$commit" ]; then
		echo "this is not a Git checkout"
		return
	fi
	if [[ $commit == *-dirty ]]; then
		echo "the checkout has uncommitted changes"
		return
	fi

	pods=$(ready_pods)
	for workload; do
		image=$(installed_image "$workload")
		if [ "${image%@*}" != "$REGISTRY/${workload#*/}:$VERSION" ]; then
			echo "$workload runs ${image:-nothing}"
			return
		fi
		if uses_loopback && [[ $image != *@* ]]; then
			echo "$workload is not pinned to a digest"
			return
		fi
		if ! is_rolled_out "$workload" || ! grep -q "^${workload#*/} " <<<"$pods"; then
			echo "$workload is not ready"
			return
		fi
	done
	if [ "$(installed_commit)" != "$commit" ]; then
		echo "the controller does not report this commit"
		return
	fi
	reason_from_nodes "$pods"
}

# reason_from_nodes PODS prints why some Node may be unable to pull the installed images. A Ready
# pod proves that they exist for its architecture, and that its node's loopback registry has them.
# A build cannot fill the loopback registry of an unreachable Node, so such a Node does not count.
reason_from_nodes() {
	local nodes unreachable node architecture covered=
	nodes=$(node_architectures)
	unreachable=$(unreachable_nodes)
	while read -r node architecture; do
		if uses_loopback && grep -qxF "$node" <<<"$unreachable"; then
			covered="$covered $architecture"
			continue
		fi
		if grep -qF " $node " <<<"$1"; then
			covered="$covered $architecture"
		fi
		if uses_loopback && ! grep -qF "announcer $node " <<<"$1"; then
			echo "the registry on $node may lack them"
			return
		fi
	done <<<"$nodes"
	for architecture in ${ARCHITECTURES//,/ }; do
		if [[ "$covered " != *" $architecture "* ]]; then
			echo "no pod runs them on $architecture"
			return
		fi
	done
	if uses_loopback && [ -z "$(find_loopback_registry)" ]; then
		echo "the loopback registry is missing"
	fi
}

# ready_pods prints a line "PROGRAM NODE POD" for each of our pods that is Ready and not terminating.
ready_pods() {
	kubectl get pods --selector 'app.kubernetes.io/name in (ccm-baremetal,announcer)' --output \
		'jsonpath={range .items[*]}{.metadata.labels.app\.kubernetes\.io/name} {.spec.nodeName} {.metadata.name},{.status.conditions[?(@.type=="Ready")].status},{.metadata.deletionTimestamp}{"\n"}{end}' |
		sed -n 's/,True,$//p'
}

# is_rolled_out WORKLOAD succeeds if all its pods exist, are up to date and are Ready. A
# DaemonSet's pods on unreachable Nodes do not count.
is_rolled_out() {
	local pods
	case $1 in
	daemonset/*) pods=$(settled_pods_of "${1#*/}") && ! grep -q '^outdated' <<<"$pods" ;;
	*) [[ $(kubectl rollout status "$1" --watch=false 2>&1) == *"successfully rolled out"* ]] ;;
	esac
}

# installed_commit prints a Ready controller's commit like scripts/version --commit, or nothing. The
# tag does not reveal it, because users can choose VERSION. The init container "port" logs --version.
installed_commit() {
	local pod
	pod=$(ready_pods | awk '$1 == "ccm-baremetal" {print $3; exit}')
	kubectl logs "$pod" --container port --request-timeout 10s 2>/dev/null | sed -n 's/, dirty)/-dirty)/; s/.*(commit \([0-9a-f][^)]*\)).*/\1/p' || true
}

# runs_wanted_programs succeeds if our workloads, and their pods on reachable Nodes, have the
# containers and images of the dry run. The pods need not be Ready.
runs_wanted_programs() {
	local selector='app.kubernetes.io/name in (ccm-baremetal,announcer)' without_digests='s/@sha256:[0-9a-f]*//g'
	local containers='{{range .initContainers}} {{.name}}={{.image}}{{end}}{{range .containers}} {{.name}}={{.image}}{{end}}{{println}}'
	local of_workload="{{with .spec.template.spec}}$containers{{end}}" planned workloads pods unreachable commit
	planned=$({ rendered ccm-deployment.yaml && rendered announcer-daemonset.yaml; } | query "go-template=$of_workload") || return
	workloads=$(kubectl get deployments,daemonsets --selector "$selector" --output "go-template={{range .items}}$of_workload{{end}}") || return
	# The loopback registry's digests are unknown before a build, so the commit stands for them.
	[ "$(sed "$without_digests" <<<"$workloads")" = "$(sed "$without_digests" <<<"$planned")" ] || return
	commit=$(installed_commit)
	[ -z "$commit" ] || [ "$commit" = "$(scripts/version --commit)" ] || return

	unreachable=$(unreachable_nodes | sed 's/^/,spec.nodeName!=/' | tr -d '\n') || return
	pods=$(kubectl get pods --selector "$selector" --field-selector "status.phase!=Failed,status.phase!=Succeeded$unreachable" \
		--output "go-template={{range .items}}{{with .spec}}$containers{{end}}{{end}}") || return
	[ -z "$pods" ] || ! grep -qvxF "$workloads" <<<"$pods"
}
