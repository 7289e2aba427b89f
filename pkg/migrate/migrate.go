package migrate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Source is one input of Import: YAML or JSON, with one or more documents.
type Source struct {
	Name string // the file name, for messages
	Text []byte
}

// Cluster is the Source.Name for objects read from a live cluster. They take precedence over the
// same objects in files.
const Cluster = "cluster"

// Remark is a note, loss or error about a position in a source.
type Remark struct {
	Source  string `json:"source"`         // as in Source.Name
	Line    int    `json:"line,omitempty"` // 1-based; 0 if unknown or if the source is a single line
	Path    string `json:"path"`           // the object, and the value's path within it; empty for the whole source
	Message string `json:"message"`        // the finding, and what to do about it
}

// String formats r as "source:line: path: message", omitting the parts that are unset.
func (r Remark) String() string {
	out := r.Message
	if r.Path != "" {
		out = r.Path + ": " + out
	}
	switch {
	case r.Source != "" && r.Line > 0:
		out = fmt.Sprintf("%s:%d: %s", r.Source, r.Line, out)
	case r.Source != "":
		out = r.Source + ": " + out
	}
	return out
}

// where formats r's position as "source, line N", or just the source, for use in another message.
func (r Remark) where() string {
	if r.Line > 0 {
		return fmt.Sprintf("%s, line %d", r.Source, r.Line)
	}
	return r.Source
}

// Faults is the sorted list of errors that made an import fail.
type Faults []Remark

// Error returns one line for each error.
func (f Faults) Error() string {
	lines := make([]string, len(f))
	for i, r := range f {
		lines[i] = r.String()
	}
	return strings.Join(lines, "\n")
}

// Result is the outcome of an import.
type Result struct {
	Document []byte        // the generated configuration in YAML
	Config   config.Config // Document as loaded by config.Load
	Losses   []Remark      // settings that could not be converted, sorted
	Notes    []Remark      // other information for the user, sorted

	// Staying lists the Services from Cluster that stay with another load balancer, sorted. The
	// migration does not affect them, although Config does not serve them.
	Staying []ipam.Key
}

// Import converts the load balancer configuration in sources to an equivalent ccm-baremetal
// configuration. The result is deterministic, and does not depend on the order of the sources or
// their objects. The error is a Faults.
func Import(sources []Source) (Result, error) {
	im := &importer{
		selectors:      selectorCache{},
		poolOrigins:    map[poolKey]*object{},
		peerNames:      map[string]bool{},
		lostPeers:      map[string]bool{},
		kubeVIPLinks:   map[string]string{},
		stoppedClasses: map[config.Dialect][]string{},
		keptClasses:    map[string]bool{},
	}
	if err := im.read(sources); err != nil {
		return Result{}, err
	}
	sortObjects(im.objects)
	slices.SortStableFunc(im.bare, func(a, b *object) int { return cmp.Compare(a.source, b.source) })
	im.dropDuplicates()
	im.metallb()
	im.kubevip()
	im.cilium()
	im.purelb()
	if why := im.exceedsLimits(); why != "" {
		return Result{}, Faults{{Message: "the input is too large: " + why + ". Import the files of one cluster at a time"}}
	}
	im.services()
	im.noteUnrelated()
	im.losePatches()
	im.disableUnsupportedEcho()
	im.chooseBackend()
	if len(im.errs) == 0 && len(im.pools) == 0 {
		im.addError(Remark{Message: "no pool of addresses was found: " + im.adviceWithoutPools()})
		im.errs = append(im.errs, limitSkipped(im.empty)...)
	} else {
		im.notes = append(im.notes, limitSkipped(im.empty)...)
	}
	if len(im.errs) > 0 {
		return im.refused(im.errs)
	}
	text, made, err := im.document()
	if err != nil {
		return Result{}, Faults{{Message: "write the configuration: " + err.Error()}}
	}
	im.checkRequests()
	if len(im.errs) > 0 {
		return im.refused(im.errs)
	}
	c, err := config.Load(text)
	if err != nil {
		return im.refused(made.rejected(err))
	}
	im.checkKubeVIPAddresses(c)
	im.warn(c, made)
	return Result{Document: text, Config: c, Losses: sortedUnique(im.losses), Notes: sortedUnique(im.notes), Staying: im.staying}, nil
}

// refused returns the result of a failed import: the losses and notes so far, no configuration, and
// errs sorted and deduplicated.
func (im *importer) refused(errs Faults) (Result, error) {
	return Result{Losses: sortedUnique(im.losses), Notes: sortedUnique(im.notes)}, Faults(sortedUnique(errs))
}

// importer accumulates the state of one Import call.
type importer struct {
	objects []*object // Kubernetes objects
	bare    []*object // Helm values, and other configuration that is not a Kubernetes object
	empty   []Remark  // inputs in which no configuration was found
	patches []patch   // by Flux and Argo CD

	// These remarks about MetalLB's legacy ConfigMap count only if MetalLB may still read it.
	legacyErrors, legacyNotes []Remark

	sourceValues int // values in the current source, including aliases and embedded YAML

	selectors selectorCache

	pools           []pool
	adverts         []advertisement
	peers           []peer
	profiles        []bfdProfile
	communities     map[string]string // BGP communities by alias
	class           string
	handleUnclassed bool // also serve Services without a class

	poolOrigins map[poolKey]*object // where each of the pools is defined
	poolBytes   int                 // lower bound on the pools' size in the generated YAML
	peerNames   map[string]bool
	lostPeers   map[string]bool // original names of the peers that were not imported

	kubeVIPMode  kubeVIPMode       // how kube-vip announces Services
	kubeVIPTaken spans             // the addresses of the kube-vip pools imported so far
	kubeVIPLinks map[string]string // the interface of each kube-vip pool, by its original name

	controlPlane []string   // the control plane's virtual IPs
	migrated     []*object  // the LoadBalancer Services, except those that another load balancer keeps serving
	staying      []ipam.Key // as in Result

	stoppedClasses map[config.Dialect][]string // the configured classes of each product that the migration stops; "" means no class
	keptClasses    map[string]bool             // the classes of each kube-vip that keeps running

	metallbMinor        int  // 14 for MetalLB 0.14; 0 if unknown
	metallbOldFormat    bool // some advertisements come from the legacy format (up to 0.12)
	hasSpeakers         bool // the sources include the workload of MetalLB's speakers
	metallbIgnoresLabel bool // the speakers are configured to ignore the exclude label

	mode    mode           // MetalLB's BGP implementation
	frrK8s  bool           // the cluster runs frr-k8s, for MetalLB or another component
	backend config.Backend // the chosen backend; empty for the default

	losses, notes, errs []Remark
}

func (im *importer) lose(r Remark)     { im.losses = append(im.losses, r) }
func (im *importer) note(r Remark)     { im.notes = append(im.notes, r) }
func (im *importer) addError(r Remark) { im.errs = append(im.errs, r) }

// sortedUnique returns a copy of remarks, sorted by position and without duplicates.
func sortedUnique(remarks []Remark) []Remark {
	out := slices.Clone(remarks)
	slices.SortFunc(out, func(a, b Remark) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Path, b.Path), cmp.Compare(a.Message, b.Message))
	})
	return slices.Compact(out)
}

// limitSkipped sorts and deduplicates the notes about inputs without configuration. Notes beyond
// the first 20 are replaced by a single note that counts them.
func limitSkipped(remarks []Remark) []Remark {
	const most = 20
	all := sortedUnique(remarks)
	if len(all) <= most {
		return all
	}
	return append(all[:most:most], Remark{Message: fmt.Sprintf("%d more files and objects have no load balancer configuration", len(all)-most)})
}

// quoted quotes each of texts and joins them with commas.
func quoted(texts []string) string {
	out := make([]string, len(texts))
	for i, t := range texts {
		out[i] = fmt.Sprintf("%q", t)
	}
	return strings.Join(out, ", ")
}
