package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

// peersUsing maps each capability that some backend lacks to peers that use it, and no other such
// capability.
var peersUsing = map[string]string{
	"a link-local address (`fe80::1%eth0`)":                        `{address: "fe80::1%eth0", asn: 1}`,
	"an unnumbered session on an interface":                        `{interface: eth0, asn: external}`,
	"a session in a VRF of the node":                               `{address: 203.0.113.1, asn: 1, vrf: red}`,
	"a passive session, which the router opens":                    `{address: 203.0.113.1, asn: 1, passive: true}`,
	"several local AS numbers on one node":                         `{address: 203.0.113.1, asn: 1}, {name: two, address: 203.0.113.2, asn: 1, localASN: 2}`,
	"several local AS numbers on one node, for iBGP peers":         `{address: 203.0.113.1, asn: internal}, {name: two, address: 203.0.113.2, asn: 2, localASN: 2}`,
	"an eBGP and an iBGP peer with the same AS number on one node": `{address: 203.0.113.1, asn: 64500, localASN: 2}, {name: two, address: 203.0.113.2, asn: 64500}`,
	"one link-local address on several interfaces of a node":       `{address: "fe80::1%eth0", asn: 1}, {name: two, address: "fe80::1%eth1", asn: 1}`,
	"several router IDs on one node":                               `{address: 203.0.113.1, asn: 1}, {name: two, address: 203.0.113.2, asn: 1, routerID: 10.0.0.1}`,
	"several routers at one address, on different ports":           `{address: 203.0.113.1, asn: 1}, {name: two, address: 203.0.113.1, asn: 1, port: 1179}`,
	"a port above 16384":                                           `{address: 203.0.113.1, asn: 1, port: 16385}`,
	"TTL security (RFC 5082)":                                      `{address: 203.0.113.1, asn: 1, ttlSecurity: 1}`,
	"multihop BFD":                                                 `{address: 203.0.113.1, asn: 1, bfdProfile: fast, multihop: 2}`,
	"BFD echo":                                                     `{address: 203.0.113.1, asn: 1, bfdProfile: echo}`,
	"a restart time other than 120 s":                              `{address: 203.0.113.1, asn: 1, gracefulRestart: 60s}`,
	"several restart times on one node":                            `{address: 203.0.113.1, asn: 1, gracefulRestart: 120s}, {name: two, address: 203.0.113.2, asn: 1, gracefulRestart: 60s}`,
}

// supportedPeers lists peers that every backend supports, but that are close to an unsupported
// case.
var supportedPeers = []string{
	`{address: "2001:db8::1", asn: 1, passive: false, gracefulRestart: 120s, port: 16384}`,
	`{address: 203.0.113.1, asn: 1, nodeSelector: rack=a}, {name: two, address: 203.0.113.1, asn: 1, nodeSelector: rack=b, localASN: 2, routerID: 10.0.0.1, port: 1179}`,
	`{address: 203.0.113.1, asn: internal, nodeSelector: rack=a}, {name: two, address: 203.0.113.2, asn: internal, localASN: 2, nodeSelector: rack=b}`,
	`{address: 203.0.113.1, asn: internal}, {name: two, address: 203.0.113.2, asn: 64500}, {name: three, address: 203.0.113.3, asn: external}`,
	`{address: 203.0.113.1, asn: 1, gracefulRestart: 120s}, {name: two, address: 203.0.113.2, asn: 1}`,
}

// errorsFor returns the validation errors for peers with the given backend, ignoring errors about
// bgp.backend itself.
func errorsFor(t *testing.T, backend Backend, peers string) []string {
	t.Helper()
	_, err := Load(fmt.Appendf(nil, "apiVersion: %s\nkind: %s\npools: [{addresses: [192.0.2.0/24]}]\nadvertisements: [{bgp: {}}]\n"+
		"bgp: {backend: %s, localASN: 64500, bfdProfiles: [{name: fast}, {name: echo, echoMode: true}], peers: [%s]}\n", APIVersion, Kind, backend, peers))
	var all Errors
	if err != nil && !errors.As(err, &all) {
		t.Fatal(err)
	}
	var out []string
	for _, e := range all {
		if e.Path != "bgp.backend" {
			out = append(out, e.Error())
		}
	}
	return out
}

// A configuration is rejected if and only if its backend lacks a feature that it uses, and the
// error gives the reason from capabilities.
func TestCapabilityTableMatchesValidation(t *testing.T) {
	for _, c := range capabilities {
		if (c.usedByPeer == nil && c.usedByRoutes == nil) != (len(c.lacks) == 0) {
			t.Errorf("%s: a question without backends that lack it, or the reverse", c.what)
		}
		if c.usedByPeer == nil {
			continue
		}
		peers, known := peersUsing[c.what]
		if !known {
			t.Errorf("%s: no peers ask for it in this test", c.what)
		}
		for _, b := range backends {
			errs := errorsFor(t, b, peers)
			why, lacks := c.lacks[b]
			want := fmt.Sprintf("the backend %s %s", b, why)
			if lacks && !slices.ContainsFunc(errs, func(f string) bool { return strings.HasSuffix(f, want) && strings.Contains(f, ": bgp.peers[") }) {
				t.Errorf("%s with %s: got %q, want one %q at a peer", c.what, b, errs, want)
			}
			if !lacks && slices.ContainsFunc(errs, func(f string) bool { return !c.exempt(f, b) }) {
				t.Errorf("%s with %s: got %q, want none", c.what, b, errs)
			}
		}
	}
	for _, peers := range supportedPeers {
		for _, b := range backends {
			if errs := errorsFor(t, b, peers); len(errs) > 0 {
				t.Errorf("%s with %s: got %q", peers, b, errs)
			}
		}
	}
}

// Each reason is reported once per peer, at that peer's position.
func TestCapabilityErrorsAreReportedOncePerPeer(t *testing.T) {
	for peers, want := range map[string]map[Backend][]string{
		`{address: 203.0.113.1, asn: internal}, {name: two, address: 203.0.113.2, asn: internal, localASN: 2}`: {
			Embedded: nil,
			FRR:      {"line 5: bgp.peers[1] (two): the backend frr has one AS number per node and VRF for internal routers, and another internal peer of the same nodes has a different one"},
			FRRK8s:   {"line 5: bgp.peers[1] (two): the backend frr-k8s has one AS number per node and VRF, and another peer of the same nodes has a different one"},
		},
		`{address: 203.0.113.1, asn: 1, routerID: 10.0.0.1, vrf: red}, {name: two, address: 203.0.113.2, asn: 1, routerID: 10.0.0.2, vrf: red}, {name: three, address: 203.0.113.3, asn: 1, routerID: 10.0.0.3}`: {
			FRR: {"line 5: bgp.peers[1] (two): the backend frr has one router ID per node and VRF, and another peer of the same nodes has a different one"},
		},
		`{address: "fe80::1%eth0", asn: 1}, {name: two, address: "fe80::1%eth1", asn: 1}, {name: three, address: "fe80::2%eth1", asn: 1}`: {
			FRR: {"line 5: bgp.peers[1] (two).address: the backend frr identifies peers by address, and another peer of the same nodes has this address on another interface: use interface"},
		},
	} {
		for b, want := range want {
			if got := errorsFor(t, b, peers); !slices.Equal(got, want) {
				t.Errorf("%s with %s:\ngot  %q\nwant %q", peers, b, got, want)
			}
		}
	}
}

// exempt reports whether an error is an unavoidable side effect of testing c on backend b. Using
// several restart times implies a time other than 120 s, which frr-k8s rejects.
func (c capability) exempt(problem string, b Backend) bool {
	return b == FRRK8s && c.what == "several restart times on one node" && strings.HasSuffix(problem, "only a restart time of 120s")
}

// TestBackendReferenceIsUpToDate checks that docs/reference/bgp-backends.md matches capabilities.
func TestBackendReferenceIsUpToDate(t *testing.T) {
	golden.Check(t, "../../docs/reference/bgp-backends.md", renderBackends())
}

// renderBackends generates the backend reference: a list of the features that all backends share,
// and a table of the differences.
func renderBackends() string {
	var common, rows strings.Builder
	for _, c := range capabilities {
		what := c.what
		if c.keys != "" {
			what += ": `" + strings.ReplaceAll(c.keys, ", ", "`, `") + "`"
		}
		if len(c.lacks) == 0 && len(c.note) == 0 {
			fmt.Fprintf(&common, "- %s\n", what)
			continue
		}
		fmt.Fprintf(&rows, "| %s |", what)
		for _, backend := range backends {
			fmt.Fprintf(&rows, " %s |", c.cell(backend))
		}
		rows.WriteString("\n")
	}
	return fmt.Sprintf(backendsPage, &common, &rows)
}

func (c capability) cell(b Backend) string {
	switch _, lacks := c.lacks[b]; {
	case lacks:
		return "**no**"
	case c.note[b] != "":
		return "yes; " + c.note[b]
	default:
		return "yes"
	}
}

const backendsPage = `<!-- Generated from the source by: make update -->
# What the BGP backends can do

` + "`bgp.backend`" + ` selects the BGP implementation. A configuration that uses an unsupported feature is
rejected, and ` + "`ccm-baremetal check-config`" + ` shows why. Keys are under ` + "`bgp` or `advertisements[].bgp`" + `.

All backends support:

%s
FRR identifies routers by address, so use ` + "`interface`" + ` where link-local addresses do not work. Its
limits on AS numbers, router IDs and restart times apply per node and VRF.

| Feature | embedded | frr | frr-k8s |
|---|---|---|---|
%s`
