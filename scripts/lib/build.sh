# shellcheck shell=bash
# Build steps shared by prepare, deploy and release. They read VERSION, REGISTRY, PLAIN_HTTP, DIST
# and ARCHITECTURES.

# images_tool runs tools/images. Go starts it in that directory, so paths must be absolute.
images_tool() (
	for name in SSL_CERT_FILE SSL_CERT_DIR DOCKER_CONFIG REGISTRY_AUTH_FILE; do
		[[ ${!name:-/} == /* ]] || export "$name=$PWD/${!name}"
	done
	CGO_ENABLED=0 go -C tools/images run . -version "$VERSION" -out "$DIST/images" "$@"
)

push() { images_tool -push "$REGISTRY" -plain-http="$PLAIN_HTTP" "$@"; }

# qualify_registry turns a Docker Hub account in REGISTRY into docker.io/ACCOUNT, because CRI-O may
# refuse a short image name. Other values stay as they are.
qualify_registry() {
	case $REGISTRY in
	"" | localhost | *[.:/]*) ;;
	*) REGISTRY=docker.io/$REGISTRY ;;
	esac
}

# node_architectures prints a line "NODE ARCHITECTURE" for each Linux Node.
node_architectures() {
	kubectl get nodes --selector kubernetes.io/os=linux --request-timeout 5s \
		--output 'jsonpath={range .items[*]}{.metadata.name} {.status.nodeInfo.architecture}{"\n"}{end}'
}

# choose_architectures defaults ARCHITECTURES to the architectures of the Nodes, and prints the choice.
choose_architectures() {
	local nodes others
	if [ -n "$ARCHITECTURES" ]; then
		echo "will build for $ARCHITECTURES"
		return
	fi
	nodes=$(node_architectures 2>/dev/null | awk 'NF == 2') || true
	if [ -z "$nodes" ]; then
		ARCHITECTURES=amd64,arm64
		echo "will build for $ARCHITECTURES, because kubectl lists no Nodes; ARCHITECTURES=amd64 is quicker"
		return
	fi
	others=$(awk '$2 != "amd64" && $2 != "arm64" {print "The Node " $1 " has the architecture " $2 "."}' <<<"$nodes")
	if [ -n "$others" ]; then
		printf '%s\n' "$others" "ccm-baremetal is built for amd64 and arm64. A Raspberry Pi needs a 64-bit system." \
			"To install it on your other Nodes, see docs/install.md#architectures" >&2
		exit 1
	fi
	ARCHITECTURES=$(cut -d ' ' -f 2 <<<"$nodes" | sort -u | paste -s -d , -)
	echo "will build for $ARCHITECTURES, which the cluster's Nodes have"
}

build_images() {
	rm -rf "$DIST/images"
	images_tool -arch "$ARCHITECTURES"
}

# build_chart DIRECTORY copies the chart, with the images of VERSION in REGISTRY as its defaults.
build_chart() {
	rm -rf "$1"
	mkdir -p "$(dirname "$1")"
	cp -R manifests/chart "$1"
	sed "s|^appVersion: .*|appVersion: \"$VERSION\"|" manifests/chart/Chart.yaml >"$1/Chart.yaml"
	sed "s|^  registry: \"\"|  registry: \"$REGISTRY\"|" manifests/chart/values.yaml >"$1/values.yaml"
}
