package controlplane

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Flags contains the command-line flags before validation.
type Flags struct {
	Addresses        []string
	Port, GossipPort uint16
	ExtraPort        uint16 // 0 if unset
	Interfaces       []string
	Detection        string
	APIServer        string
	Kubeconfig       string
	KeyFile          string
	TakeOverSilent   bool

	BGP, BGPAdvertisement string // YAML, as in the configuration
	PasswordDir           string
}

// Settings contains the validated and parsed Flags.
type Settings struct {
	flags     Flags
	addresses []netip.Addr // IPv4 first
	apiServer netip.AddrPort
	layer2    *config.Layer2 // nil if only BGP is used
	peerings  []plan.Peering // including the routes to the VIPs
}

// Check validates the flags and returns them as Settings. It reads no files.
func (f Flags) Check() (s Settings, err error) {
	s.flags = f
	if s.addresses, err = parseAddresses(f.Addresses); err != nil {
		return s, err
	}
	if f.Port == 0 || f.GossipPort == 0 || f.Port == f.GossipPort {
		return s, errors.New("--port and --gossip-port must differ, and neither may be 0")
	}
	if f.ExtraPort == f.Port || f.ExtraPort == f.GossipPort {
		return s, errors.New("--extra-port must differ from --port and --gossip-port")
	}
	if f.APIServer != "" {
		s.apiServer, err = netip.ParseAddrPort(f.APIServer)
		if err != nil || !s.apiServer.Addr().IsGlobalUnicast() {
			return s, fmt.Errorf("--api-server %q: want this machine's address and a port, such as 192.0.2.11:6443", f.APIServer)
		}
	}
	c, err := f.configuration()
	if err != nil {
		return s, err
	}
	for _, a := range c.Advertisements {
		s.layer2 = cmp.Or(s.layer2, a.Layer2)
	}
	s.peerings = plan.FixedPeerings(c, s.addresses)
	return s, checkBGP(c.BGP)
}

func parseAddresses(texts []string) ([]netip.Addr, error) {
	var out []netip.Addr
	for _, text := range texts {
		a, err := netip.ParseAddr(text)
		if err != nil || a.Zone() != "" {
			return nil, fmt.Errorf("--address %q: want an IP address without a prefix length or port, such as 192.0.2.10", text)
		}
		if use := config.SpecialPurpose(a); use != "" {
			return nil, fmt.Errorf("--address %s cannot be announced: %s", a, use)
		}
		out = append(out, a)
	}
	if len(out) != 1 && (len(out) != 2 || out[0].Is4() == out[1].Is4()) {
		return nil, errors.New("--address: give one free address, or one of each family")
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out, nil
}

// configuration builds a config.Config from the flags. It goes through config.Load, so that keys,
// defaults and validation are the same as for Services.
func (f Flags) configuration() (config.Config, error) {
	type object = map[string]any
	cfg := object{
		"apiVersion": config.APIVersion, "kind": config.Kind,
		"pools": []object{{"addresses": f.Addresses}}, "membership": object{"detection": f.Detection},
	}
	var advertisements []object
	if f.BGP != "" || f.BGPAdvertisement != "" {
		var bgp, attributes json.RawMessage
		if err := yaml.UnmarshalStrict([]byte(cmp.Or(f.BGP, "{}")), &bgp); err != nil {
			return config.Config{}, fmt.Errorf("--bgp: %w", err)
		}
		if err := yaml.UnmarshalStrict([]byte(cmp.Or(f.BGPAdvertisement, "{}")), &attributes); err != nil {
			return config.Config{}, fmt.Errorf("--bgp-advertisement: %w", err)
		}
		cfg["bgp"] = bgp
		advertisements = append(advertisements, object{"name": "bgp", "bgp": attributes})
	}
	if len(f.Interfaces) > 0 {
		advertisements = append(advertisements, object{"name": "layer2", "layer2": object{"interfaces": f.Interfaces}})
	}
	if advertisements != nil {
		cfg["advertisements"] = advertisements
	}
	text, err := json.Marshal(cfg)
	if err != nil {
		return config.Config{}, err
	}
	c, err := config.Load(text)
	return c, withFlagNames(err)
}

// withFlagNames replaces the configuration paths in validation errors with the corresponding flag
// names. It returns other errors unchanged.
func withFlagNames(err error) error {
	configErrors, ok := errors.AsType[config.Errors](err)
	if !ok {
		return err
	}
	flags := strings.NewReplacer(
		"membership.detection", "--detection", "bgp.", "--bgp: ",
		"advertisements[0] (bgp).bgp.", "--bgp-advertisement: ", "advertisements[0] (bgp).bgp", "--bgp",
		"advertisements[0] (layer2).layer2.interfaces", "--interface", "advertisements[1] (layer2).layer2.interfaces", "--interface")
	var errs []error
	for _, f := range configErrors {
		errs = append(errs, fmt.Errorf("%s: %s", flags.Replace(f.Path), f.Message))
	}
	return errors.Join(errs...)
}

// checkBGP returns an error if b uses a setting that is supported for Services but not for the
// control plane's VIP.
func checkBGP(b config.BGP) error {
	if b.Backend != config.Embedded {
		return errors.New("--bgp: only the backend embedded runs without a cluster")
	}
	if slices.ContainsFunc(b.Peers, func(p config.Peer) bool { return len(p.NodeSelector) > 0 }) {
		return errors.New("--bgp: nodeSelector needs a cluster; give each machine its own peers instead")
	}
	if slices.ContainsFunc(b.Peers, func(p config.Peer) bool { return p.GracefulRestart > 0 }) {
		return errors.New("--bgp: remove gracefulRestart; a machine loses the address while this program restarts")
	}
	return nil
}

// Files returns the paths of the files that Run reads: the kubeconfig, the gossip key and any BGP
// passwords.
func (s Settings) Files() []string {
	files := []string{s.flags.Kubeconfig, s.flags.KeyFile}
	for _, p := range s.peerings {
		if file := s.passwordFile(p.Peer.PasswordSecret); p.Peer.PasswordSecret != "" && !slices.Contains(files, file) {
			files = append(files, file)
		}
	}
	return files
}

func (s Settings) passwordFile(secret string) string {
	return filepath.Join(s.flags.PasswordDir, secret)
}
