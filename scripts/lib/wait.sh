# shellcheck shell=bash
# Waits for DaemonSets, ignoring unreachable Nodes. Pods on such Nodes neither start nor terminate
# but still count, so kubectl alone would time out. Requires cluster.sh.

# unreachable_nodes prints the Nodes whose kubelet has stopped reporting, one on each line.
unreachable_nodes() {
	kubectl get nodes --selector kubernetes.io/os=linux \
		--output 'jsonpath={range .items[*]}{.metadata.name} {.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}' |
		awk '$2 == "Unknown" {print $1}'
}

# warn_of_unreachable_nodes TEXT prints a warning that ends with TEXT for each unreachable Node.
warn_of_unreachable_nodes() { unreachable_nodes | sed "s|.*|The Node & is unreachable. $1|"; }

# pods_of DAEMONSET prints a line "STATE NODE POD" for each pod. The state is one of:
#   stranded   its Node is unreachable
#   changing   it is not ready, or is terminating
#   outdated   it is ready, and of an earlier revision
#   current    it is ready, and of the newest revision
pods_of() {
	local selector=app.kubernetes.io/name=$1 newest pods unreachable
	# A pod of a DaemonSet names its Node here even before it is scheduled.
	local node='{.spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchFields[0].values[0]}'
	newest=$(kubectl get controllerrevisions --selector "$selector" --sort-by .revision \
		--output 'jsonpath={.items[*].metadata.labels.controller-revision-hash}') || return
	pods=$(kubectl get pods --selector "$selector" --output "jsonpath={range .items[*]}$node"',{.metadata.name},{.metadata.labels.controller-revision-hash},{.status.conditions[?(@.type=="Ready")].status},{.metadata.deletionTimestamp}{"\n"}{end}') || return
	unreachable=$(unreachable_nodes | paste -s -d , -) || return
	awk -F , -v newest="${newest##* }" -v unreachable=",$unreachable," '
		$1 == ""                       {next}
		index(unreachable, "," $1 ",") {print "stranded", $1, $2; next}
		$4 != "True" || $5 != ""       {print "changing", $1, $2; next}
		$3 != newest                   {print "outdated", $1, $2; next}
		                               {print "current", $1, $2}' <<<"$pods"
}

# settled_pods_of DAEMONSET is like pods_of, but fails if a pod is missing or changing.
settled_pods_of() {
	local status generation observed desired pods
	status=$(kubectl get daemonset "$1" --output 'jsonpath={.metadata.generation} {.status.observedGeneration} {.status.desiredNumberScheduled}') || return
	read -r generation observed desired <<<"$status"
	[ "$generation" = "$observed" ] || return
	pods=$(pods_of "$1") || return
	if grep -q '^changing' <<<"$pods"; then return 1; fi
	[ "$(awk 'NF {print $2}' <<<"$pods" | sort -u | wc -l)" -ge "$desired" ] || return
	echo "$pods"
}

# wait_unless CHECK DAEMONSET ARGUMENT... runs a blocking kubectl command and returns its status. If
# a Node is unreachable, it succeeds as soon as "CHECK DAEMONSET" does. It runs in a subshell, so
# that its exit trap stops kubectl.
wait_unless() (
	env kubectl --context "${pinned_context:?}" --namespace "$NAMESPACE" "${@:3}" &
	waiting=$!
	trap 'kill "$waiting" 2>/dev/null || true' EXIT
	trap 'exit 130' INT TERM

	next_check=$((SECONDS + 2))
	while kill -0 "$waiting" 2>/dev/null; do
		if [ "$SECONDS" -ge "$next_check" ]; then
			if [ -n "$(unreachable_nodes)" ] && "$1" "$2"; then exit 0; fi
			next_check=$((SECONDS + 5))
		fi
		sleep 0.2
	done
	wait "$waiting"
)

# wait_for_daemonset NAME TIMEOUT waits until each reachable Node has a current pod.
wait_for_daemonset() { wait_unless continue_rollout "$1" rollout status "daemonset/$1" --timeout "$2"; }

# continue_rollout DAEMONSET succeeds if only unreachable Nodes lack a current pod.
#
# Unreachable Nodes use up maxUnavailable, which stalls the rollout. So if all other pods are ready
# and nothing has changed since the last call, it deletes one outdated pod.
continue_rollout() {
	local pods before=${pods_at_last_call:-} outdated
	pods_at_last_call=
	pods=$(settled_pods_of "$1") || return

	outdated=$(awk '$1 == "outdated" {print $3; exit}' <<<"$pods")
	[ -n "$outdated" ] || return 0
	[ "$pods" != "$before" ] || kubectl delete pod "$outdated" --wait=false
	pods_at_last_call=$pods
	return 1
}

# delete_daemonset NAME TIMEOUT returns once its pods have left the reachable Nodes.
delete_daemonset() {
	kubectl delete daemonset "$1"
	wait_unless only_stranded_pods "$1" wait --for delete pods --selector "app.kubernetes.io/name=$1" --timeout "$2" >/dev/null
}

only_stranded_pods() {
	local pods
	pods=$(pods_of "$1") && ! grep -Eq '^(changing|outdated|current)' <<<"$pods"
}
