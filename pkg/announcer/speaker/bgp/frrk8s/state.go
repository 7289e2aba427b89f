package frrk8s

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// NodeLabel is the label that names the node of a BGPSessionState.
const NodeLabel = Group + "/node"

// Session is the status of a BGPSessionState. It uses FRR's state names.
type Session struct {
	VRF  string `json:"vrf"`
	Peer string `json:"peer"` // see PeerName
	BGP  string `json:"bgpStatus"`
	BFD  string `json:"bfdStatus"`
}

// ReadSession decodes the status of a BGPSessionState from JSON. The BFD state is in lower case,
// and empty without BFD.
func ReadSession(text []byte) (Session, error) {
	var o struct {
		Status Session `json:"status"`
	}
	if err := json.Unmarshal(text, &o); err != nil {
		return Session{}, fmt.Errorf("read a BGPSessionState: %w", err)
	}
	if o.Status.BFD == "N/A" {
		o.Status.BFD = ""
	}
	o.Status.BFD = strings.ToLower(o.Status.BFD)
	return o.Status, nil
}

// PeerName returns the name of p in a BGPSessionState: its interface or address. An IPv6 address is
// expanded and written with hyphens, because label values cannot contain colons.
func PeerName(p config.Peer) string {
	if p.Interface == "" && p.Address.Is6() {
		return strings.ReplaceAll(p.Address.StringExpanded(), ":", "-")
	}
	return p.Router()
}

// NodeState is the state of a node's FRR, from its FRRNodeState.
type NodeState struct {
	Error   string // why the FRRConfigurations were not applied; empty on success, and while frr-k8s starts
	Running map[Network]bool
}

// Network is a prefix that an FRR advertises in a VRF.
type Network struct {
	VRF    string
	Prefix netip.Prefix
}

const success = "success"

// ReadNodeState decodes an FRRNodeState from JSON.
func ReadNodeState(text []byte) (NodeState, error) {
	var o struct {
		Status struct {
			RunningConfig        string `json:"runningConfig"`
			LastConversionResult string `json:"lastConversionResult"`
			LastReloadResult     string `json:"lastReloadResult"`
		} `json:"status"`
	}
	if err := json.Unmarshal(text, &o); err != nil {
		return NodeState{}, fmt.Errorf("read an FRRNodeState: %w", err)
	}
	s := NodeState{Running: networks(o.Status.RunningConfig)}
	conversion, reload := o.Status.LastConversionResult, o.Status.LastReloadResult

	// frr-k8s first reads the result of a reload, and the running configuration, 30 s after its start.
	starting := reload == "" && o.Status.RunningConfig == ""
	switch {
	case conversion != success && conversion != "":
		s.Error = "frr-k8s rejected this node's FRRConfigurations: " + oneLine(conversion)
	case reload != success && !starting:
		s.Error = "FRR could not apply its configuration: " + oneLine(reload)
	}
	return s, nil
}

// oneLine collapses an error text into a single line, and truncates it to 300 bytes. An empty
// text becomes "no reason given".
func oneLine(text string) string {
	const maxBytes = 300
	return cmp.Or(sanitize.Cut(strings.Join(strings.Fields(text), " "), maxBytes), "no reason given")
}

// networks returns the advertised prefixes, the "network" statements, in FRR's running
// configuration.
func networks(running string) map[Network]bool {
	out := map[Network]bool{}
	vrf, within := "", false
	for line := range strings.Lines(running) {
		words := strings.Fields(line)
		switch {
		case len(words) == 0:
		case !strings.HasPrefix(line, " "): // a context begins or ends
			vrf, within = "", strings.HasPrefix(line, "router bgp ")
			if len(words) == 5 && words[3] == "vrf" {
				vrf = words[4]
			}
		case within && words[0] == "network" && len(words) > 1:
			if p, err := netip.ParsePrefix(words[1]); err == nil {
				out[Network{vrf, p}] = true
			}
		}
	}
	return out
}

// CheckSecret returns an error if frr-k8s cannot use a Secret, given as JSON, as a BGP password.
// The error never contains the password.
func CheckSecret(text []byte) error {
	var o struct {
		Type string            `json:"type"`
		Data map[string][]byte `json:"data"`
	}
	if err := json.Unmarshal(text, &o); err != nil {
		return errors.New("it cannot be read")
	}
	switch password := o.Data["password"]; {
	case o.Type != secretType:
		return fmt.Errorf("its type is %s, but frr-k8s needs %s", o.Type, secretType)
	case len(password) == 0:
		return errors.New("it has no password")
	case strings.ContainsAny(string(password), " \t\r\n"):
		return errors.New("its password contains a space or a line break, which FRR cannot read")
	case len(password) > maxPasswordLength:
		return fmt.Errorf("its password has more than %d bytes", maxPasswordLength)
	}
	return nil
}

const maxPasswordLength = 80 // bytes; the kernel's limit for TCP MD5
