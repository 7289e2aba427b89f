package model

import (
	"cmp"
	"errors"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Installation contains the details of an installation that determine which permissions it needs.
type Installation struct {
	Namespace string   // ccm-baremetal's namespace
	FRRK8s    string   // frr-k8s's namespace, if it runs the BGP sessions
	Sidecar   bool     // our FRR sidecar runs the BGP sessions
	Passwords []string // the names of the Secrets with BGP passwords
}

// Permission is a verb on a resource that one of our service accounts needs (RBAC).
type Permission struct {
	Account               string
	Verb, Group, Resource string // a subresource after a slash
	Name                  string // of the object; empty: any
	Namespace             string // empty if cluster-wide
	Manifests             string // the directory whose manifests grant it
}

// Permissions returns the permissions that our service accounts need, as the roles in manifests
// grant them. It omits the permissions of the Node controllers, which an installation for load
// balancers only does not have.
func Permissions(i Installation) []Permission {
	const ccm, announcer = config.ControllerName, config.AnnouncerName
	var out []Permission
	adder := func(manifests, namespace string) func(account, group, resource, name string, verbs ...string) {
		return func(account, group, resource, name string, verbs ...string) {
			for _, verb := range verbs {
				out = append(out, Permission{account, verb, group, resource, name, namespace, manifests})
			}
		}
	}
	everywhere, ours := adder("manifests/base", ""), adder("manifests/base", i.Namespace)
	everywhere(ccm, "", "services", "", "get", "list", "watch")
	everywhere(ccm, "", "services/status", "", "patch")
	everywhere(ccm, "", "nodes", "", "list", "watch")
	everywhere(ccm, "", "namespaces", "", "list", "watch")
	everywhere(ccm, "discovery.k8s.io", "endpointslices", "kubernetes", "list", "watch")
	everywhere(ccm, "", "events", "", "create", "patch")
	ours(ccm, "", "configmaps", config.UserConfigMap, "get", "list", "watch")
	ours(ccm, "", "configmaps", config.AcceptedConfigMap, "get", "list", "watch", "update")
	ours(ccm, "", "configmaps", "", "create")
	ours(ccm, "", "secrets", "", "create")
	ours(ccm, "apps", "daemonsets", config.AnnouncerName, "list", "watch")
	ours(ccm, "coordination.k8s.io", "leases", "", "create")
	ours(ccm, "coordination.k8s.io", "leases", config.LeaseName, "get", "update")
	everywhere(announcer, "", "services", "", "list", "watch")
	everywhere(announcer, "", "nodes", "", "list", "watch")
	everywhere(announcer, "discovery.k8s.io", "endpointslices", "", "list", "watch")
	everywhere(announcer, "", "namespaces", "kube-system", "get")
	everywhere(announcer, "", "services/status", "", "patch")
	everywhere(announcer, "", "events", "", "create", "patch")
	ours(announcer, "", "configmaps", config.AcceptedConfigMap, "list", "watch")
	ours(announcer, "", "secrets", config.GossipSecret, "list", "watch")
	routers := adder("manifests/bgp", i.Namespace)
	if i.Sidecar {
		routers = adder("manifests/bgp-frr over manifests/bgp", i.Namespace)
	}
	if i.FRRK8s != "" {
		routers = adder("manifests/bgp-frr-k8s", i.FRRK8s)
		routers(announcer, "frrk8s.metallb.io", "frrconfigurations", "", "get", "list", "watch", "create", "patch", "delete")
		routers(announcer, "frrk8s.metallb.io", "bgpsessionstates", "", "list", "watch")
		adder("manifests/bgp-frr-k8s", "")(announcer, "frrk8s.metallb.io", "frrnodestates", "", "list", "watch")
	}
	for _, name := range i.Passwords {
		routers(announcer, "", "secrets", name, "get")
	}
	return out
}

// String describes the permission as missing, for example "announcer may not list nodes".
func (p Permission) String() string {
	text := p.Account + " may not " + p.Verb + " " + p.Resource
	if p.Name != "" {
		text += " " + p.Name
	}
	if p.Group != "" {
		text += " of " + p.Group
	}
	return text
}

// MarkingPermissions returns the permissions that the controller needs, in addition to Permissions,
// to mark a dead node's pods not ready.
func MarkingPermissions(namespace string) []Permission {
	const ccm, manifests = "ccm-baremetal", "manifests/base"
	return []Permission{
		{ccm, "list", "", "pods", "", "", manifests},
		{ccm, "patch", "", "pods/status", "", "", manifests},
		{ccm, "list", "discovery.k8s.io", "endpointslices", "", "", manifests},
		{ccm, "get", "coordination.k8s.io", "leases", "", "", manifests},
		{ccm, "list", "", "secrets", "ccm-baremetal-gossip", namespace, manifests},
		{ccm, "watch", "", "secrets", "ccm-baremetal-gossip", namespace, manifests},
		{ccm, "create", "", "pods/eviction", "", namespace, manifests},
	}
}

// SourceRangesPolicy names the admission policy that refuses source ranges which are only in a
// Service's annotation. It applies to every user.
const SourceRangesPolicy = "ccm-baremetal-source-ranges"

// Policy is a ValidatingAdmissionPolicy that an installation needs if one of our accounts has
// Permission. Except for SourceRangesPolicy, it confines that permission.
type Policy struct {
	Name       string // also of its binding
	Permission Permission

	Exists, Denies bool     // Denies: its binding exists, and has the action Deny
	Conditions     []string // the expressions of its matchConditions
}

// Policies returns the admission policies that an installation should have, from manifests/base
// and, with frr-k8s, manifests/bgp-frr-k8s.
func Policies(i Installation) []Policy {
	const ccm, announcer = config.ControllerName, config.AnnouncerName
	out := []Policy{
		{Name: "ccm-baremetal-announcer", Permission: Permission{Account: announcer, Verb: "patch", Resource: "services/status"}},
		{Name: "ccm-baremetal-dead-nodes", Permission: Permission{Account: ccm, Verb: "patch", Resource: "pods/status"}},
		{Name: "ccm-baremetal-dead-nodes", Permission: Permission{Account: ccm, Verb: "create", Resource: "secrets", Namespace: i.Namespace}},
		{Name: SourceRangesPolicy, Permission: Permission{Account: ccm, Verb: "patch", Resource: "services/status"}},
	}
	if i.FRRK8s != "" {
		out = append(out, Policy{Name: "ccm-baremetal-announcer-frr-k8s", Permission: Permission{
			Account: announcer, Verb: "patch", Group: "frrk8s.metallb.io", Resource: "frrconfigurations", Namespace: i.FRRK8s,
		}})
	}
	return out
}

// Installation returns the details that determine which permissions our service accounts need. It
// returns an error if the active configuration or, with frr-k8s, the DaemonSet could not be read.
func (c *Cluster) Installation() (Installation, error) {
	out := Installation{Namespace: c.Namespace}
	if c.Accepted.Why != "" {
		return out, errors.New(c.Accepted.Why)
	}
	bgp := c.Accepted.Value.Config.BGP
	if bgp.Backend == config.FRRK8s && len(bgp.Peers) > 0 {
		if c.DaemonSet.Why != "" {
			return out, errors.New(c.DaemonSet.Why)
		}
		out.FRRK8s = "frr-k8s-system"
		if set := c.DaemonSet.Value; set != nil {
			namespace, _ := Flag(set.Spec.Template, "frr-k8s-namespace")
			out.FRRK8s = cmp.Or(namespace, out.FRRK8s)
		}
	}
	out.Sidecar = bgp.Backend == config.FRR
	for _, p := range bgp.Peers {
		if p.PasswordSecret != "" && !slices.Contains(out.Passwords, p.PasswordSecret) {
			out.Passwords = append(out.Passwords, p.PasswordSecret)
		}
	}
	return out, nil
}
