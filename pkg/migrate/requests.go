package migrate

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// checkRequests reports as losses the Services' address, pool and sharing requests that are invalid
// or name a missing or renamed pool. The pools must already have their final names.
func (im *importer) checkRequests() {
	for _, o := range im.migrated {
		spec := o.part("spec")
		annotations := o.requestAnnotations()
		addresses := lbrequest.Addresses(annotations, spec.text("loadBalancerIP"), config.Dialects())
		pools, key := lbrequest.Pools(annotations, config.Dialects()), lbrequest.SharingKey(annotations, config.Dialects())
		o.loseRequests(slices.Concat(addresses.Errors, pools.Errors, key.Errors, lbrequest.AddressCount(annotations).Errors))
		for _, s := range pools.Sources {
			im.checkPools(o, s)
		}
		if len(pools.Sources) == 0 {
			im.noteSecondFamily(o, addresses.Value)
		}
	}
}

// requestAnnotations returns the annotations by which a Service requests addresses, pools or
// sharing.
func (o *object) requestAnnotations() map[string]string {
	annotations := o.object("metadata").object("annotations")
	out := map[string]string{}
	for _, key := range lbrequest.AnnotationNames(config.Dialects()) {
		out[key] = annotations.text(key)
	}
	return out
}

// unfulfilled describes what happens to a Service whose request cannot be met.
const unfulfilled = "the Service keeps its current address, or stays pending if it has none"

func (o *object) loseRequests(errs []lbrequest.SourceError) {
	for _, f := range errs {
		place := f.Where
		if place != lbrequest.InSpec {
			place = "annotation " + place
		}
		advice := ""
		if f.Where == lbrequest.InSpec && o.hasAnnotatedKubeVIPAddresses() {
			advice = ". kube-vip prefers the annotation, so keep that and remove spec.loadBalancerIP"
		}
		o.lose(place, "%s: %s%s", f.Why(), unfulfilled, advice)
	}
}

// hasAnnotatedKubeVIPAddresses reports whether the Service o requests IPs by kube-vip's annotation,
// and has no other IP in its status.
func (o *object) hasAnnotatedKubeVIPAddresses() bool {
	annotated := lbrequest.Addresses(o.requestAnnotations(), "", config.Dialects())
	byKubeVIP := slices.ContainsFunc(annotated.Sources, func(s lbrequest.Source) bool { return s.Dialect == config.KubeVIP })
	hasOther := slices.ContainsFunc(o.ingressAddresses(), func(a netip.Addr) bool { return !slices.Contains(annotated.Value, a) })
	return byKubeVIP && !hasOther
}

// checkPools checks the pools that service requests in annotation s. It reports a loss if a pool
// was renamed or all are missing, and a note if only some are missing. Another product's annotation
// refers to the original pool names, and ours to the new names.
func (im *importer) checkPools(service *object, s lbrequest.Source) {
	names, place := lbrequest.List(s.Value), "annotation "+s.Where
	var missing []string
	for _, name := range names {
		i := slices.IndexFunc(im.pools, func(p pool) bool {
			return p.product == s.Dialect && p.sourceName == name || s.Dialect == "" && p.Name == name
		})
		switch {
		case i < 0:
			missing = append(missing, name)
		case im.pools[i].Name != name:
			service.lose(place, "the pool %q is renamed to %q: use the new name", name, im.pools[i].Name)
		}
	}
	switch {
	case len(missing) == 0:
	case len(missing) == len(names):
		service.lose(place, "the configuration has no pool %s: %s", quoted(missing), unfulfilled)
	default:
		service.note(place, "the configuration has no pool %s; the Service gets an address from another pool", quoted(missing))
	}
}
