package diagnose

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/instances/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// metal3 shows what the controller has reported about its source of BareMetalHosts. It returns
// no check where Metal3 is not configured. A broken source is a warning, because Services do
// not depend on it.
func metal3(f facts) []Check {
	const name = "metal3"
	state := decide.SourceState(f.Accepted.Value.Annotation(decide.AnnotationSource))
	switch l := leaderOf(f.Cluster); {
	case f.Accepted.Value.Config.Nodes.Source != config.SourceMetal3:
		return nil
	case !l.leads() || slices.Contains(f.problems.unreachable, l.node(f.Cluster)):
		return []Check{unknown(name, "no leading controller reports on the BareMetalHosts", "")}
	case state == "":
		return []Check{unknown(name, "the controller has not reported on the BareMetalHosts", "wait a minute; it reports only if it runs the controllers for Nodes")}
	}
	seen, do := state.Explain()
	if do != "" {
		return []Check{{name, Warn, seen, do}}
	}
	return []Check{{name, OK, seen, ""}}
}
