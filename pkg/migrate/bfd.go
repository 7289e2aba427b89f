package migrate

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// bfdProfile is a BFD profile in the generated configuration. Its intervals include their unit, as
// in "300ms".
type bfdProfile struct {
	Name             string `yaml:"name"`
	ReceiveInterval  string `yaml:"receiveInterval,omitempty"`
	TransmitInterval string `yaml:"transmitInterval,omitempty"`
	DetectMultiplier uint64 `yaml:"detectMultiplier,omitempty"`
	EchoMode         bool   `yaml:"echoMode,omitempty"`
	EchoInterval     string `yaml:"echoInterval,omitempty"`
	PassiveMode      bool   `yaml:"passiveMode,omitempty"`
	MinimumTTL       uint64 `yaml:"minimumTTL,omitempty"`

	sourceName string // its name in the source
	echo       Remark // position of the echo mode key in the source
	from       *object
}

// metallbProfile imports o as a MetalLB BFD profile with the given name. spelled maps the custom
// resource's key names to the spelling in o, which differs for the legacy ConfigMap.
func (im *importer) metallbProfile(o *object, name string, spelled func(string) string) {
	b := bfdProfile{
		Name: im.profileName(name), sourceName: name, echo: o.at(spelled("echoMode")), from: o,
		ReceiveInterval: o.milliseconds(spelled("receiveInterval")), TransmitInterval: o.milliseconds(spelled("transmitInterval")),
		DetectMultiplier: o.number(spelled("detectMultiplier"), 255),
		EchoMode:         o.boolean(spelled("echoMode"), false), EchoInterval: o.milliseconds(spelled("echoInterval")),
		PassiveMode: o.boolean(spelled("passiveMode"), false), MinimumTTL: o.number(spelled("minimumTtl"), 254),
	}
	if b.Name != b.sourceName {
		o.note("", "the BFD profile %q is renamed to %q", b.sourceName, b.Name)
	}
	im.profiles = append(im.profiles, b)
}

// addProfile adds the BFD profile b and returns its name. If a generated profile with the same
// timers already exists, it returns that profile's name instead.
func (im *importer) addProfile(b bfdProfile) string {
	for _, other := range im.profiles {
		if other.sourceName == "" && other.DetectMultiplier == b.DetectMultiplier && other.ReceiveInterval == b.ReceiveInterval && other.TransmitInterval == b.TransmitInterval {
			return other.Name
		}
	}
	im.profiles = append(im.profiles, b)
	return b.Name
}

// profileName returns a valid name, based on name, that no BFD profile uses yet.
func (im *importer) profileName(name string) string {
	taken := map[string]bool{}
	for _, other := range im.profiles {
		taken[other.Name] = true
	}
	return uniqueName(name, taken)
}

var capital = regexp.MustCompile(`[A-Z]`)

// dashed converts a camelCase key to the kebab-case of MetalLB's legacy ConfigMap.
func dashed(key string) string {
	return capital.ReplaceAllStringFunc(key, func(c string) string { return "-" + strings.ToLower(c) })
}

// milliseconds reads key as a number of milliseconds, and formats it like "300ms". It returns "" if
// the value is missing or zero.
func (o *object) milliseconds(key string) string {
	n := o.number(key, 60_000)
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%dms", n)
}

// bfd sets p's BFD profile to the imported profile that o names under key. An unknown profile is
// reported as a loss.
func (im *importer) bfd(o *object, p *peer, key string) {
	name := o.text(key)
	if name == "" {
		return
	}
	i := slices.IndexFunc(im.profiles, func(b bfdProfile) bool { return b.sourceName == name })
	if i < 0 {
		o.lose(key, "there is no BFD profile %q in the input: the session has no BFD, so a failure is detected only after the hold time", name)
		return
	}
	p.BFDProfile = im.profiles[i].Name
}

// disableUnsupportedEcho turns off BFD echo mode for the peers that cannot use it, such as IPv6 and
// multihop peers. It had no effect on them in the source product either. If other peers share the
// profile, the affected peers get a copy.
func (im *importer) disableUnsupportedEcho() {
	for i := range im.profiles {
		b := &im.profiles[i]
		var can bool
		var cannot []*peer
		for j := range im.peers {
			switch p := &im.peers[j]; {
			case !b.EchoMode || p.BFDProfile != b.Name:
			case p.supportsEcho():
				can = true
			default:
				cannot = append(cannot, p)
			}
		}
		if len(cannot) > 0 {
			im.disableEcho(b, cannot, can)
		}
	}
}

// disableEcho turns off BFD echo mode for peers, which use profile b, and records a note. If shared
// is true, other peers still need echo mode, so peers get a modified copy of b.
func (im *importer) disableEcho(b *bfdProfile, peers []*peer, shared bool) {
	var names []string
	for _, p := range peers {
		names = append(names, p.Name)
	}
	r := b.echo
	r.Message = "echo mode has no effect on IPv6 or multihop sessions in either product; turned off for " + quoted(names)
	im.note(r)
	if !shared {
		b.EchoMode, b.EchoInterval = false, ""
		return
	}
	twin := *b
	twin.Name, twin.EchoMode, twin.EchoInterval = im.profileName(b.Name+"-no-echo"), false, ""
	for _, p := range peers {
		p.BFDProfile = twin.Name
	}
	im.profiles = append(im.profiles, twin)
}

// supportsEcho reports whether p can use BFD echo mode (RFC 5881, section 6). FRR supports it only
// for directly connected IPv4 routers.
func (p peer) supportsEcho() bool {
	address, err := netip.ParseAddr(p.Address)
	return err == nil && address.Is4() && p.Multihop <= 1
}
