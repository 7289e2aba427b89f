package instances

import (
	"k8s.io/client-go/tools/cache"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/instances/decide"
)

// Index names in the BareMetalHost cache.
const (
	byUID      = "uid"
	byConsumer = "consumer"
	byName     = "name"
)

var hostIndexers = cache.Indexers{
	byUID:      index(func(h decide.Host) string { return h.UID }),
	byConsumer: index(func(h decide.Host) string { return h.Consumer.Name }),
	byName:     index(func(h decide.Host) string { return h.Name }),
}

func index(of func(decide.Host) string) cache.IndexFunc {
	return func(obj any) ([]string, error) { return []string{of(obj.(*cachedObject).host)}, nil }
}

// A hostCache contains the last known BareMetalHosts, and implements decide.Hosts. The zero value
// is empty.
type hostCache struct {
	hosts, hardware cache.Indexer
}

var _ decide.Hosts = hostCache{}

// ByUID returns the hosts with the given UID.
func (h hostCache) ByUID(uid string) []decide.Host { return h.find(byUID, uid) }

// ByConsumer returns the hosts whose consumerRef has the given name.
func (h hostCache) ByConsumer(name string) []decide.Host { return h.find(byConsumer, name) }

// ByName returns the hosts with the given name.
func (h hostCache) ByName(name string) []decide.Host { return h.find(byName, name) }

func (h hostCache) find(index, value string) []decide.Host {
	if h.hosts == nil {
		return nil
	}
	found, _ := h.hosts.ByIndex(index, value) // fails for an unknown index only
	var out []decide.Host
	for _, obj := range found {
		out = append(out, h.withHardware(obj))
	}
	return out
}

// named returns the host that id refers to, or nil if there is none.
func (h hostCache) named(id decide.ProviderID) *decide.Host {
	if id.Form == decide.FormUID {
		if found := h.ByUID(id.UID); len(found) == 1 {
			return &found[0]
		}
		return nil
	}
	if h.hosts == nil {
		return nil
	}
	obj, ok, _ := h.hosts.GetByKey(id.Namespace + "/" + id.Host) // reads from memory
	if !ok {
		return nil
	}
	host := h.withHardware(obj)
	return &host
}

// withHardware returns the cached host obj, merged with the HardwareData of the same name if that
// exists.
func (h hostCache) withHardware(obj any) decide.Host {
	host := obj.(*cachedObject).host
	if h.hardware == nil {
		return host
	}
	if data, ok, _ := h.hardware.GetByKey(host.Namespace + "/" + host.Name); ok { // reads from memory
		data.(*cachedObject).hardware.addTo(&host)
	}
	return host
}

func (h hostCache) len() int {
	if h.hosts == nil {
		return 0
	}
	return len(h.hosts.ListKeys())
}
