package preview

import (
	"encoding/json"
	"maps"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// UncheckedKeys returns the keys that the edit changes and that are NotChecked, sorted.
func (e Edit) UncheckedKeys() (paths []string) {
	if !e.replacesConfig() {
		return nil
	}
	for path, key := range Keys {
		if key.edited != nil && key.edited(e) {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// global returns the row of an unchecked key that occurs once. The functions below return the rows
// of the other unchecked keys.
func global(value func(config.Config) any) Key {
	return Key{NotChecked, func(e Edit) bool { return encode(value(e.Cluster.Config)) != encode(value(e.Config)) }}
}

// ofEgress ignores an edit while no Service requests egress.
func ofEgress(value func(config.Datapath) any) Key {
	key := global(func(c config.Config) any { return value(c.Datapath) })
	return Key{NotChecked, func(e Edit) bool {
		return key.edited(e) && slices.ContainsFunc(e.Cluster.Services, func(s plan.Service) bool { return s.Egress })
	}}
}

// ofMetal3 leaves it to nodes.source to name an edit that adds or removes the whole section.
func ofMetal3(value func(config.Metal3) any) Key {
	key := global(func(c config.Config) any { return value(c.Nodes.Metal3) })
	return Key{NotChecked, func(e Edit) bool { return key.edited(e) && e.Config.Nodes.Source == e.Cluster.Config.Nodes.Source }}
}

func ofNodes(edited func(NodeEdit) bool) Key {
	return Key{NotChecked, func(e Edit) bool { return slices.ContainsFunc(slices.Collect(maps.Values(e.Nodes)), edited) }}
}

// ofPeers skips the peers for which value returns nil.
func ofPeers(value func(config.Peer) any) Key {
	read := func(c config.Config) itemValues {
		values := itemValues{}
		for _, p := range c.BGP.Peers {
			values.add(p.Name, value(p))
		}
		return values
	}
	return Key{NotChecked, func(e Edit) bool { return itemsDiffer(read(e.Cluster.Config), read(e.Config), read(defaultItems())) }}
}

// ofFRRK8sPeers is for a key that is harmless with other backends. frr-k8s rejects a peer if another
// FRRConfiguration has a different value for the same router.
func ofFRRK8sPeers(value func(config.Peer) any) Key {
	key := ofPeers(value)
	return Key{NotChecked, func(e Edit) bool { return e.Config.BGP.Backend == config.FRRK8s && key.edited(e) }}
}

func ofBFD(value func(config.BFDProfile) any) Key {
	return ofPeers(func(p config.Peer) any {
		if p.BFD == nil {
			return nil
		}
		return value(*p.BFD)
	})
}

// ofAdvertisements skips the advertisements for which value returns nil. The key also counts as
// edited if an IP in use gets its value from another advertisement.
func ofAdvertisements(value func(config.Advertisement) any) Key {
	read := func(c config.Config) itemValues {
		values := itemValues{}
		for _, ad := range c.Advertisements {
			values.add(ad.Name, value(ad))
		}
		return values
	}
	return Key{NotChecked, func(e Edit) bool {
		before, after := read(e.Cluster.Config), read(e.Config)
		for _, svc := range e.Cluster.Services {
			for _, address := range svc.Addresses {
				was, is := before.selecting(e.Cluster.Config, svc, address), after.selecting(e.Config, svc, address)
				if len(was) > 0 && len(is) > 0 && !maps.Equal(was, is) {
					return true
				}
			}
		}
		return itemsDiffer(before, after, read(defaultItems()))
	}}
}

func ofRoutes(value func(config.BGPAdvertisement) any) Key {
	return ofAdvertisements(func(ad config.Advertisement) any {
		if ad.BGP == nil {
			return nil
		}
		return value(*ad.BGP)
	})
}

func linger(ad config.Advertisement) any { return ad.Linger }

func conflictDetection(ad config.Advertisement) any {
	if ad.Layer2 == nil {
		return nil
	}
	return ad.Layer2.ConflictDetection
}

// itemValues contains the encoded values of one key, by the name of the peer or advertisement.
type itemValues map[string]string

func (v itemValues) add(name string, value any) {
	if value != nil {
		v[name] = encode(value)
	}
}

// selecting returns the distinct values of the advertisements that select an IP of svc.
func (v itemValues) selecting(c config.Config, svc plan.Service, address netip.Addr) map[string]bool {
	out := map[string]bool{}
	pool, _ := c.PoolOf(address)
	for _, ad := range c.Advertisements {
		if ad.Selects(pool.Name, svc.Labels) && v[ad.Name] != "" {
			out[v[ad.Name]] = true
		}
	}
	return out
}

// itemsDiffer reports whether a key is edited in any item of a list. Renaming an item is no such edit,
// and neither is adding or removing an item with the default value.
func itemsDiffer(before, after, defaults itemValues) bool {
	type setting struct{ name, value string }
	settings := func(own, other itemValues) map[setting]bool {
		out := map[setting]bool{}
		for name, value := range own {
			if other[name] == "" {
				name = "" // matches a renamed item
			}
			if value != defaults["default"] {
				out[setting{name, value}] = true
			}
		}
		return out
	}
	return !maps.Equal(settings(before, after), settings(after, before))
}

// defaultItems returns a configuration whose peer, BFD profile and advertisement have the default
// name and values.
func defaultItems() config.Config {
	c, err := config.Load([]byte(config.Smallest + `advertisements: [{layer2: {}, bgp: {}}]
bgp: {localASN: 1, peers: [{address: 192.0.2.1, asn: 1, bfdProfile: default}], bfdProfiles: [{}]}`))
	if err != nil {
		panic(err) // the text is constant
	}
	return c
}

// encode makes values comparable, including lists and pointers.
func encode(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err) // Keys reads only JSON-encodable fields
	}
	return string(text)
}
