package templates

import (
	"fmt"
	"strings"
)

// A variable is a template variable that clusterctl substitutes. Changing a name is an API change.
type variable struct {
	name, fallback string // without a fallback it is required
	usedBy         string
	meaning        string
}

// empty is the default of an optional variable. clusterctl requires a variable whose default has no
// character.
const empty = " "

var variables = []variable{
	{"CLUSTER_NAME", "", "all", "The cluster's name"},
	{"NAMESPACE", "", "all", "Its namespace in the management cluster; with Metal3, the hosts' namespace"},
	{"KUBERNETES_VERSION", "", "all", "The version in the machines' image, such as `v1.34.3`"},
	{"IMAGE_REGISTRY", "", "all", "Where you pushed our images"},
	{"CONTROL_PLANE_ENDPOINT", "", "all", "A free IP address for the API servers"},
	{"SERVICE_ADDRESSES", "", "all", "A free range or CIDR for LoadBalancer Services"},
	{"CONTROL_PLANE_MACHINE_COUNT", "3", "all", ""},
	{"WORKER_MACHINE_COUNT", "2", "all", "Only workers announce Services"},
	{"POD_CIDR", "10.244.0.0/16", "all", ""},
	{"SERVICE_CIDR", "10.96.0.0/12", "all", "For ClusterIPs"},
	{"SSH_USER", "capi", "all", "A user with sudo and no password"},
	{"SSH_KEYS", "null", "all", "Its public keys, as `[\"ssh-ed25519 AAAA...\"]`"},
	{"BGP_PEER_ADDRESS", "", "BGP", "The router"},
	{"BGP_PEER_ASN", "", "BGP", "The router's AS"},
	{"BGP_LOCAL_ASN", "", "BGP", "The machines' AS"},
	{"NODE_IP_START", "", "Metal3, Proxmox", "The first address for machines"},
	{"NODE_IP_END", "", "Metal3, Proxmox", "The last address for machines"},
	{"NODE_NETWORK_PREFIX", "24", "Metal3, Proxmox", ""},
	{"NODE_GATEWAY", "", "Metal3, Proxmox", ""},
	{"DNS_SERVERS", "[${NODE_GATEWAY}]", "Metal3, Proxmox", "A list in brackets"},
	{"NODE_INTERFACE", "", "Metal3", "The hosts' NIC, as inspection names it"},
	{"IMAGE_URL", "", "Metal3", "A disk image with cloud-init, kubeadm and a container runtime"},
	{"IMAGE_CHECKSUM", "${IMAGE_URL}.sha256sum", "Metal3", "The image's SHA-256 sum, or a URL that serves it"},
	{"IMAGE_FORMAT", "raw", "Metal3", "Or `qcow2`"},
	{"CONTROL_PLANE_HOST_SELECTOR", empty, "Metal3 `v1beta2`", "The [hosts](#choose-the-hosts) for the control plane"},
	{"WORKER_HOST_SELECTOR", empty, "Metal3 `v1beta2`", "The hosts for the workers"},
	{"MANAGEMENT_SERVER", "", "Metal3", "The management cluster's URL, as the machines reach it"},
	{"MANAGEMENT_CA", "", "Metal3", "Its CA certificate, in base64"},
	{"MANAGEMENT_TOKEN", "", "Metal3", "A token that may read the hosts"},
	{"PROXMOX_NODE", "", "Proxmox", "The node with the VM template"},
	{"PROXMOX_TEMPLATE_ID", "", "Proxmox", "The template's VM ID"},
	{"PROXMOX_BRIDGE", "vmbr0", "Proxmox", ""},
	{"PROVIDER_ID", "", "generic", "The kubelet's `provider-id`, as in your provider's templates"},
	{"CLUSTER_KIND", "", "generic", "Such as `VSphereCluster`"},
	{"MACHINE_TEMPLATE_KIND", "", "generic", "Such as `VSphereMachineTemplate`"},
	{"INFRASTRUCTURE_GROUP", infrastructure, "generic", "Their API group"},
	{"INFRASTRUCTURE_VERSION", "", "generic ClusterClass", "Their API version"},
	{"NODE_NAME", "", "fragments", "A cloud-init expression for the Node's name"},
	{"NODE_IP", "", "fragments", "A cloud-init expression for the Node's IP"},
	{"CHART_REPOSITORY", "", "Helm", "Where you pushed the chart, without its name: `oci://REGISTRY/charts`"},
}

// A hostSelector names the variables that select Metal3's hosts for one role.
type hostSelector struct {
	Value    string // clusterctl's variable
	Variable string // the ClusterClass's variable
}

var hostSelectors = map[string]hostSelector{
	"control-plane": {"${CONTROL_PLANE_HOST_SELECTOR}", "controlPlaneHostSelector"},
	"worker":        {"${WORKER_HOST_SELECTOR}", "workerHostSelector"},
}

// withDefaults rewrites each ${NAME} that has a default to ${NAME:=default}. clusterctl needs the
// default at every use.
func withDefaults(text string) string {
	var pairs []string
	for _, v := range variables {
		if v.fallback != "" {
			pairs = append(pairs, "${"+v.name+"}", "${"+v.name+":="+v.fallback+"}")
		}
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

// variableTable returns the table for the README.
func variableTable() string {
	var b strings.Builder
	b.WriteString("| Variable | For | Default | Meaning |\n|---|---|---|---|\n")
	for _, v := range variables {
		fallback := "`" + v.fallback + "`"
		switch v.fallback {
		case "":
			fallback = "required"
		case empty:
			fallback = "none"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", v.name, v.usedBy, fallback, v.meaning)
	}
	return b.String()
}
