package config

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"
)

// profileDoc is a BFD profile as decoded, before its name is defaulted and checked.
type profileDoc struct {
	BFDProfile
	name placed[string]
}

// defaultProfile returns the defaults of a BFD profile. They match common implementations, and
// detect a dead peer after 0.9 s.
func defaultProfile() profileDoc {
	return profileDoc{BFDProfile: BFDProfile{
		ReceiveInterval: 300 * time.Millisecond, TransmitInterval: 300 * time.Millisecond, DetectMultiplier: 3,
		EchoInterval: 50 * time.Millisecond, MinimumTTL: 254,
	}}
}

var profileShape = object(
	"a mapping", "{name: fast, receiveInterval: 100ms, transmitInterval: 100ms}", defaultProfile,
	field("name", withPlace(name("fast")), func(p *profileDoc) *placed[string] { return &p.name },
		"A unique name. Default: `default`."),
	field("receiveInterval", wholeMilliseconds("300ms"), func(p *profileDoc) *time.Duration { return &p.ReceiveInterval },
		"The minimum interval between the router's BFD packets."),
	field("transmitInterval", wholeMilliseconds("300ms"), func(p *profileDoc) *time.Duration { return &p.TransmitInterval },
		"The desired interval between the node's BFD packets."),
	field("detectMultiplier", integer(2, math.MaxUint8, "3"), func(p *profileDoc) *int { return &p.DetectMultiplier },
		"The number of missed packets after which the session goes down."),
	field("echoMode", boolean(), func(p *profileDoc) *bool { return &p.EchoMode },
		"Send BFD echo packets. Only for directly connected IPv4 routers."),
	field("echoInterval", wholeMilliseconds("50ms"), func(p *profileDoc) *time.Duration { return &p.EchoInterval },
		"The interval between echo packets, in both directions."),
	field("passiveMode", boolean(), func(p *profileDoc) *bool { return &p.PassiveMode },
		"Wait for the router to send the first BFD packet."),
	field("minimumTTL", integer(1, 254, "254"), func(p *profileDoc) *int { return &p.MinimumTTL },
		"Drop multihop BFD packets with a lower TTL. 254 allows two hops."),
)

// wholeMilliseconds returns the shape of a BFD interval: whole milliseconds from 10 ms to 1 min.
func wholeMilliseconds(example string) shape[time.Duration] {
	return inWhole(duration(10*time.Millisecond, time.Minute, example), time.Millisecond,
		"%s is not a whole number of milliseconds")
}

var interfaceSyntax = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

// checkInterfaceName returns why name is not a valid interface name, or "" if it is valid. The
// result is phrased to follow the name in a message. Spaces and most punctuation are rejected
// because the name is written into other programs' configuration.
func checkInterfaceName(name string) string {
	switch {
	case !interfaceSyntax.MatchString(name) || strings.Trim(name, ".") == "":
		return "is not an interface name: letters, digits, ., - and _ are allowed"
	case len(name) > maxInterfaceName:
		return fmt.Sprintf("is too long for an interface name: Linux allows %d characters", maxInterfaceName)
	}
	return ""
}

func interfaceName(example string) shape[string] {
	return text("an interface name", example, checkInterfaceName, map[string]any{"pattern": interfaceSyntax.String(), "maxLength": maxInterfaceName})
}

// profileSet contains the configured BFD profiles.
type profileSet struct {
	byName   map[string]*BFDProfile
	complete bool // no name is missing because of an error
}

func (d *decoder) profiles(docs []placed[profileDoc]) profileSet {
	var entities []entity
	for _, p := range docs {
		entities = append(entities, entity{p.place, p.value.name})
	}
	out := map[string]*BFDProfile{}
	for i, name := range d.names("BFD profile", entities) {
		p := docs[i].value.BFDProfile
		p.Name = name
		if name != "" { // "" means that the name was rejected
			out[name] = &p
		}
	}
	return profileSet{byName: out, complete: d.allNamesRead("bgp.bfdProfiles", entities)}
}

// bfd sets p.BFD to the profile that v names, if any. It records an error if the profile does not
// exist, or uses echo mode with a peer that cannot support it.
func (d *decoder) bfd(v peerDoc, p *Peer, profiles profileSet) {
	if v.profile.path == "" {
		return
	}
	p.BFD = profiles.byName[v.profile.value]
	switch {
	case p.BFD == nil && !profiles.complete:
	case p.BFD == nil && len(profiles.byName) == 0:
		d.fail(v.profile.place, "there is no BFD profile %s: list it in bgp.bfdProfiles", quote(v.profile.value))
	case p.BFD == nil:
		d.fail(v.profile.place, "there is no BFD profile %s; the profiles are %s", quote(v.profile.value), sortedNames(profiles.byName))
	case p.BFD.EchoMode && (p.Interface != "" || p.Address.Is6()):
		d.fail(v.profile.place, "BFD profile %s has echoMode, which is for IPv4 routers only", quote(p.BFD.Name))
	case p.BFD.EchoMode && p.Multihop > 1:
		d.fail(v.profile.place, "BFD profile %s has echoMode, which is for routers on the same link (RFC 5883, section 4.3)", quote(p.BFD.Name))
	}
}

// checkSharedBFD rejects BFD on two peers of one node that differ only in their BGP port. BFD
// identifies sessions without that port, so they would receive each other's packets.
func (d *decoder) checkSharedBFD(docs []placed[peerDoc], peers []Peer) {
	clash := func(a, b Peer) bool {
		return b.BFD != nil && a.sameRouter(b) && a.Port != b.Port
	}
	for i, p := range peers {
		if p.BFD != nil && (peerInContext{docs, peers, i}).conflictsWithEarlier(clash) {
			d.fail(docs[i].value.profile.place, "another peer of the same nodes already has BFD with %s: keep bfdProfile on one of them", p.Router())
		}
	}
}
