package templates

import "fmt"

// A provider is a Cluster API infrastructure provider. Its exported fields contain YAML for the
// templates.
type provider struct {
	Name, Title                     string
	Group, ClusterKind, MachineKind string
	ClassAPI                        string // apiVersion of its templates; empty: it gets no ClusterClass
	NodeName                        string // empty: the host name
	Kubelet                         []kubeletFlag
}

type kubeletFlag struct{ Name, Value string }

const infrastructure = "infrastructure.cluster.x-k8s.io"

// Kubelets wait for a cloud controller only with Metal3. With the other providers, the controller
// would have nothing to add to a Node.
var (
	metal3 = provider{
		Name: "metal3", Title: "Metal3",
		Group: infrastructure, ClusterKind: "Metal3Cluster", MachineKind: "Metal3MachineTemplate", ClassAPI: infrastructure + "/v1beta2",
		NodeName: `'{{ ds.meta_data.name }}'`,
		Kubelet: []kubeletFlag{
			{"cloud-provider", "external"},
			{"provider-id", `'metal3://{{ ds.meta_data.providerid }}'`},
			{"node-ip", `'{{ ds.meta_data.nodeIP }}'`},
			{"node-labels", `'metal3.io/uuid={{ ds.meta_data.uuid }}'`},
		},
	}
	generic = provider{
		Name: "generic", Title: "any provider",
		Group: "${INFRASTRUCTURE_GROUP}", ClusterKind: "${CLUSTER_KIND}", MachineKind: "${MACHINE_TEMPLATE_KIND}",
		ClassAPI: "${INFRASTRUCTURE_GROUP}/${INFRASTRUCTURE_VERSION}",
		Kubelet:  []kubeletFlag{{"provider-id", `"${PROVIDER_ID}"`}},
	}
	tinkerbell = provider{
		Name: "tinkerbell", Title: "Tinkerbell",
		Group: infrastructure, ClusterKind: "TinkerbellCluster", MachineKind: "TinkerbellMachineTemplate",
		Kubelet: []kubeletFlag{{"provider-id", "PROVIDER_ID"}}, // the provider replaces this word in the user data
	}
	proxmox = provider{
		Name: "proxmox", Title: "Proxmox",
		Group: infrastructure, ClusterKind: "ProxmoxCluster", MachineKind: "ProxmoxMachineTemplate",
		Kubelet: []kubeletFlag{{"provider-id", `'proxmox://{{ ds.meta_data.instance_id }}'`}},
	}
	fragments = provider{
		Group: generic.Group, MachineKind: generic.MachineKind, NodeName: `"${NODE_NAME}"`,
		Kubelet: []kubeletFlag{{"cloud-provider", "external"}, {"node-ip", `"${NODE_IP}"`}},
	}
)

// A flavour is one generated file.
type flavour struct {
	provider
	path, template string // the path below manifests/capi, and the template's name
	BGP, V1beta1   bool
}

func flavours() []flavour {
	all := []flavour{
		{provider: metal3, path: "metal3/cluster-template-v1beta1.yaml", template: "cluster", V1beta1: true},
		{provider: fragments, path: "generic/kubeadm.yaml", template: "fragments"},
		{provider: fragments, path: "generic/kubeadm-v1beta1.yaml", template: "fragments", V1beta1: true},
		{path: "addons/install.yaml", template: "install"},
	}
	both := func(p provider, path, template string) {
		all = append(all,
			flavour{provider: p, path: path + ".yaml", template: template},
			flavour{provider: p, path: path + "-bgp.yaml", template: template, BGP: true})
	}
	for _, p := range []provider{metal3, generic, tinkerbell, proxmox} {
		both(p, p.Name+"/cluster-template", "cluster")
		if p.ClassAPI != "" {
			all = append(all, flavour{provider: p, path: p.Name + "/clusterclass.yaml", template: "clusterclass"})
			both(p, p.Name+"/cluster-template-topology", "topology")
		}
	}
	for _, addon := range []string{"crs", "helmchartproxy"} {
		both(metal3, "addons/"+addon, addon)
		both(generic, "addons/"+addon+"-generic", addon)
	}
	return all
}

// Class reports whether the file is a ClusterClass.
func (f flavour) Class() bool { return f.template == "clusterclass" }

// Fragment reports whether the file contains only the kubelets' flags.
func (f flavour) Fragment() bool { return f.template == "fragments" }

// ClassName returns the name of the provider's ClusterClass.
func (f flavour) ClassName() string { return "ccm-baremetal-" + f.Name }

// Prefix returns the name prefix of the file's objects.
func (f flavour) Prefix() string {
	if f.Class() {
		return f.ClassName()
	}
	return "${CLUSTER_NAME}"
}

// Version returns the API version of Cluster API.
func (f flavour) Version() string {
	if f.V1beta1 {
		return "v1beta1"
	}
	return "v1beta2"
}

// Mode returns how addresses are announced: "BGP" or "layer 2".
func (f flavour) Mode() string {
	if f.BGP {
		return "BGP"
	}
	return "layer 2"
}

// WithBGP returns the same flavour with BGP.
func (f flavour) WithBGP() flavour {
	f.BGP = true
	return f
}

// Ref returns an object reference as YAML, in the format of the flavour's API version.
func (f flavour) Ref(group, kind, name string) string {
	if f.V1beta1 {
		return fmt.Sprintf("{apiVersion: %q, kind: %q, name: %q}", group+"/v1beta1", kind, name)
	}
	return fmt.Sprintf("{apiGroup: %q, kind: %q, name: %q}", group, kind, name)
}
