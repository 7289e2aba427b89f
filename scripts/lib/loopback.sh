# shellcheck shell=bash
# The loopback registry, which deploy uses if REGISTRY is not set. manifests/trial/registry.yaml
# runs an instance on each node, and the images are pushed through port-forwards. Requires
# cluster.sh, wait.sh and build.sh.

loopback_name=ccm-baremetal-trial-registry
loopback_address=127.0.0.1:7955

uses_loopback() { [ "$REGISTRY" = "$loopback_address" ]; }

# check_nodes_for_loopback exits unless every node runs containerd, the only runtime that pulls from
# loopback over plain HTTP by default.
check_nodes_for_loopback() {
	local nodes node runtime
	nodes=$(kubectl get nodes --selector kubernetes.io/os=linux --output \
		'jsonpath={range .items[*]}{.metadata.name} {.status.nodeInfo.containerRuntimeVersion}{"\n"}{end}')
	while read -r node runtime; do
		[[ $runtime == containerd://* ]] || stop "The Node $node runs ${runtime:-an unknown runtime}, and only containerd works without REGISTRY." \
			"Use a registry that the nodes can pull from: REGISTRY=registry.example/platform"
	done <<<"$nodes"
}

# built_index WORKLOAD prints the OCI index that lists the workload's newly built image.
built_index() { cat "$DIST/images/${1#*/}/index.json"; }

# pin_digests SOURCE makes the built chart refer to its images by digest, because any process on a
# node can write to that node's registry. SOURCE is the function built_index or installed_image.
# The digests are chart defaults, so the next upgrade does not inherit them.
pin_digests() {
	local workload digest digests='' values
	for workload in deployment/ccm-baremetal daemonset/announcer; do
		digest=$("$1" "$workload" | grep -o 'sha256:[0-9a-f]*')
		digests="${digests:+$digests, }\"$loopback_address/${workload#*/}:$VERSION\": \"$digest\""
	done
	values=$(sed "s|^  digests: {}|  digests: {$digests}|" "$DIST/chart/values.yaml")
	printf '%s\n' "$values" >"$DIST/chart/values.yaml"
}

# start_loopback_registry applies the DaemonSet and waits for it. It keeps the installed registry image
# unless TRIAL_IMAGE is set.
start_loopback_registry() {
	local image=${TRIAL_IMAGE:-}
	[ -n "$image" ] || image=$(installed_image "daemonset/$loopback_name")
	sed "s|image: \(.*\)|image: ${image:-\\1}|" manifests/trial/registry.yaml | kubectl apply --filename -
	if ! wait_for_daemonset "$loopback_name" "${TIMEOUT:-5m}"; then
		kubectl get pods --selector "app.kubernetes.io/name=$loopback_name" --output wide
		stop "The loopback registry does not run on every node. If the nodes cannot pull its image, set TRIAL_IMAGE to a mirror." \
			"For other causes: kubectl -n $NAMESPACE describe daemonsets,pods -l app.kubernetes.io/name=$loopback_name"
	fi
}

fill_loopback_registry() {
	local pods pod
	pods=$(pods_of "$loopback_name" | awk '$1 == "current" {print $2 "/" $3}')
	for pod in $pods; do
		echo "copying the images to ${pod%/*}"
		push_to_pod "${pod#*/}" "${pod%/*}"
	done
}

# retry_image_pulls replaces our pods that have never started for lack of their image, as on a new
# node. Their kubelet would wait up to five minutes before it pulls again.
retry_image_pulls() {
	local pods pod
	pods=$(kubectl get pods --selector 'app.kubernetes.io/name in (ccm-baremetal,announcer)' --field-selector status.phase=Pending \
		--output 'jsonpath={range .items[*]}{.metadata.name} {.status..waiting.reason}{"\n"}{end}' | awk '/ImagePull/ {print $1}')
	for pod in $pods; do
		kubectl delete pod "$pod" --ignore-not-found --wait=false
	done
}

# push_to_pod POD NODE pushes the images to one registry pod. It runs in a subshell, so that its
# exit trap stops the port-forward.
push_to_pod() (
	log=${work:?}/$1.log
	: >"$log"
	env kubectl --context "${pinned_context:?}" --namespace "$NAMESPACE" port-forward --address 127.0.0.1 "pod/$1" ":${loopback_address#*:}" >"$log" 2>&1 &
	forward=$!
	trap 'kill "$forward" 2>/dev/null || true' EXIT
	trap 'exit 130' INT TERM

	address=
	deadline=$((SECONDS + 60))
	while [ -z "$address" ] && [ "$SECONDS" -lt "$deadline" ] && kill -0 "$forward" 2>/dev/null; do
		sleep 0.2
		address=$(sed -n 's/^Forwarding from \([0-9.:]*\) .*/\1/p' "$log")
	done
	if [ -z "$address" ] || ! images_tool -push "$address" -plain-http -by-digest; then
		stop "$(grep -v '^Handling connection' "$log")" "Cannot push through a port-forward to the pod $1 on $2. Run the command again, or set REGISTRY."
	fi
)

# find_loopback_registry prints the DaemonSet's name, or nothing if it does not exist.
find_loopback_registry() { kubectl get daemonset "$loopback_name" --ignore-not-found --output name; }

remove_loopback_registry() {
	delete_daemonset "$loopback_name" "${TIMEOUT:-2m}"
	echo "Its files stay in /var/lib/$loopback_name on each node, and you can delete them."
}
