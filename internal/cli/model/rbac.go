package model

import (
	"cmp"
	"errors"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Installation is what is installed where, as far as permissions depend on it.
type Installation struct {
	Namespace string   // of ours
	FRRK8s    string   // the namespace of the frr-k8s that has the sessions; empty: none has
	Sidecar   bool     // an FRR of our own has the sessions
	Passwords []string // Secrets with passwords of routers
}

// Permission is a verb on a resource that one of our service accounts needs (RBAC).
type Permission struct {
	Account               string
	Verb, Group, Resource string // a subresource after a slash
	Name                  string // of the object; empty: any
	Namespace             string // empty: in all, or in none
	Manifests             string // the directory that gives it
}

// Permissions returns the permissions that our accounts need, as the roles in manifests grant them. It
// leaves out those of the controllers for Nodes, which an installation for load balancers alone
// does not have.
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

// String says a permission in words.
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

// MarkingPermissions returns what the controller needs for dead nodes besides Rights.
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

// Policy is a ValidatingAdmissionPolicy that has to confine a permission of one of our accounts.
type Policy struct {
	Name       string // also of its binding
	Permission Permission

	Exists, Denies bool     // Denies: its binding exists, and has the action Deny
	Conditions     []string // the expressions of its matchConditions
}

// Policies returns those of manifests/base, and of manifests/bgp-frr-k8s where it is used.
func Policies(i Installation) []Policy {
	const ccm, announcer = config.ControllerName, config.AnnouncerName
	out := []Policy{
		{Name: "ccm-baremetal-announcer", Permission: Permission{Account: announcer, Verb: "patch", Resource: "services/status"}},
		{Name: "ccm-baremetal-dead-nodes", Permission: Permission{Account: ccm, Verb: "patch", Resource: "pods/status"}},
		{Name: "ccm-baremetal-dead-nodes", Permission: Permission{Account: ccm, Verb: "create", Resource: "secrets", Namespace: i.Namespace}},
	}
	if i.FRRK8s != "" {
		out = append(out, Policy{Name: "ccm-baremetal-announcer-frr-k8s", Permission: Permission{
			Account: announcer, Verb: "patch", Group: "frrk8s.metallb.io", Resource: "frrconfigurations", Namespace: i.FRRK8s,
		}})
	}
	return out
}

// Installation returns what the active configuration makes our accounts need.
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
