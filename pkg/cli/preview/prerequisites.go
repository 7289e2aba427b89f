package preview

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// prerequisites returns a finding for each requirement that the edit introduces. A message
// never calls a part of the installation missing, because the same deployment may add it.
func (e Edit) prerequisites() []Finding {
	return slices.Concat(e.needsInterfaces(), e.needsRules(), e.needsForBGP(), e.needsGossipAddress(), e.needsGossipPort())
}

func needs(path, what string) Finding {
	return Finding{Kind: Prerequisite, Addresses: []netip.Addr{}, Path: path, Message: "needs " + what}
}

// needsInterfaces reports each new list of interfaces that matches no interface of any node.
func (e Edit) needsInterfaces() (out []Finding) {
	reported := map[string]bool{}
	for _, m := range e.Cluster.Members {
		for _, link := range linksOf(e.Cluster, m.Name) {
			reported[link.Name] = true
		}
	}
	names := slices.Sorted(maps.Keys(reported))
	for i, ad := range e.Config.Advertisements {
		if len(names) == 0 || ad.Layer2 == nil || len(ad.Layer2.Interfaces) == 0 {
			continue
		}
		wanted := ad.Layer2.Interfaces
		matches := slices.ContainsFunc(names, func(name string) bool { return plan.Link{Name: name}.Matches(wanted) })
		isActive := slices.ContainsFunc(e.Cluster.Config.Advertisements, func(a config.Advertisement) bool {
			return a.Layer2 != nil && slices.Equal(a.Layer2.Interfaces, wanted)
		})
		if !matches && !isActive {
			out = append(out, needs(fmt.Sprintf("advertisements[%d] (%s).layer2.interfaces", i, ad.Name), fmt.Sprintf(
				"%s, which no node reports; the nodes report %s. They report a virtual interface only if the active configuration names it",
				strings.Join(wanted, " or "), output.FirstN(names, 20))))
		}
	}
	return out
}

// needsRules reports the first use of gateways, if an announcer runs without the nftables rules.
func (e Edit) needsRules() []Finding {
	hasGateways := func(a config.Advertisement) bool { return a.Layer2 != nil && len(a.Layer2.Gateways) > 0 }
	lacksRules := func(s debugapi.Summary) bool { return s.Datapath == nil && s.Waiting == "" && !s.ObserveOnly }
	i := slices.IndexFunc(e.Config.Advertisements, hasGateways)
	isNew := i >= 0 && !slices.ContainsFunc(e.Cluster.Config.Advertisements, hasGateways)
	if !isNew || !slices.ContainsFunc(slices.Collect(maps.Values(e.Summaries)), lacksRules) {
		return nil
	}
	path := fmt.Sprintf("advertisements[%d] (%s).layer2.gateways", i, e.Config.Advertisements[i].Name)
	return []Finding{needs(path, "the nftables rules, which the Helm value datapath=true enables")}
}

// needsForBGP reports a new backend and each new password.
func (e Edit) needsForBGP() (out []Finding) {
	active, next := e.Cluster.Config.BGP, e.Config.BGP
	if !e.replacesConfig() || len(next.Peers) == 0 {
		return nil
	}
	if next.Backend != active.Backend || len(active.Peers) == 0 {
		switch next.Backend {
		case config.FRR:
			out = append(out, needs("bgp.backend", "FRR on each node, for example as the sidecar that the Helm value bgp.backend=frr adds"))
		case config.FRRK8s:
			out = append(out, needs("bgp.backend", "frr-k8s, and the permissions that the Helm value bgp.frrK8s.enabled=true grants"))
		}
	}
	known := map[string]bool{}
	for _, p := range active.Peers {
		known[secretOf(p, active.Backend)] = true
	}
	for i, p := range next.Peers {
		if secret := secretOf(p, next.Backend); p.PasswordSecret != "" && !known[secret] {
			known[secret] = true
			out = append(out, needs(fmt.Sprintf("bgp.peers[%d] (%s).passwordSecret", i, p.Name), secret))
		}
	}
	return out
}

// secretOf describes what backend needs to read the password of p.
func secretOf(p config.Peer, backend config.Backend) string {
	if backend == config.FRRK8s {
		return "the Secret " + p.PasswordSecret + " in frr-k8s's namespace, and its name in the Helm value bgp.frrK8s.passwordSecrets"
	}
	return "the Secret " + p.PasswordSecret + " in the announcers' namespace, and its name in the Helm value bgp.passwordSecrets"
}

// defaultPorts has the users of the other TCP ports that a default installation opens on the Nodes'
// addresses.
var defaultPorts = map[int]string{7957: "the announcers' health checks", 7959: "the controller's health checks"}

// needsGossipPort reports a new membership.port.
func (e Edit) needsGossipPort() []Finding {
	port := e.Config.Membership.Port
	switch {
	case port == e.Cluster.Config.Membership.Port:
	case defaultPorts[port] != "":
		return []Finding{needs("membership.port", fmt.Sprintf(
			"a free port, but %s use %d by default, so announcers could not gossip after their next restart", defaultPorts[port], port))}
	case e.replacesConfig():
		return []Finding{needs("membership.port", fmt.Sprintf(
			"TCP and UDP port %d to be free on all nodes and open between them, and a restart of all announcers", port))}
	}
	return nil
}

// needsGossipAddress reports a new membership.advertise that contains no Node's IP.
func (e Edit) needsGossipAddress() []Finding {
	prefix, err := netip.ParsePrefix(e.Config.Membership.Advertise) // fails if the key is not set
	if err != nil || e.Config.Membership.Advertise == e.Cluster.Config.Membership.Advertise {
		return nil
	}
	var addresses []netip.Addr
	for _, n := range e.Cluster.Nodes {
		addresses = append(addresses, n.Addresses...)
	}
	// In a new cluster, the Nodes may get their addresses from the controller that is being installed.
	if len(addresses) == 0 || slices.ContainsFunc(addresses, prefix.Contains) {
		return nil
	}
	return []Finding{needs("membership.advertise", fmt.Sprintf(
		"Nodes with an address in %s, and no Node has one, so announcers could not gossip after their next restart", prefix))}
}
