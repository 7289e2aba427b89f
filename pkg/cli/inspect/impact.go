package inspect

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/poolcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/preview"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/inventory"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// impact is the effect that a configuration would have on a cluster's Services.
type impact struct {
	ActiveHash string   `json:"inForce"` // empty if no configuration is active
	InUse      int      `json:"inUse"`
	Affected   int      `json:"affected"`
	Refused    string   `json:"refused"` // why the controller would refuse it; empty if it would not
	Effects    []effect `json:"effects"`
	Silent     []effect `json:"silent"`

	Moves []ownerMove    `json:"moves"`
	Gains []preview.Gain `json:"gains"`

	NobodyAnnounces balancer.NoNodeReason `json:"nobodyAnnounces"` // why no Node would announce any pool; usually empty

	Findings   []preview.Finding `json:"findings"`   // each is also a warning
	NotChecked string            `json:"notChecked"` // assumed and unchecked, joined

	assumed   []string // what the prediction only assumes, and why
	unchecked []string // the edited keys whose effect is unknown, the lost routers and interfaces, and doubtful gains

	refusalReasons []string // Refused, for the text output

	isActive    bool           // the configuration equals the active one
	newWarnings []config.Error // the warnings that the active configuration does not get
}

// reliesOnAssumptions reports whether the prediction for an IP in use is based on assumed state.
func (i impact) reliesOnAssumptions() bool { return len(i.assumed) > 0 && i.InUse > 0 }

type effect struct {
	Service string `json:"service"`
	Address string `json:"address"`
	Fate    string `json:"fate"`
	To      string `json:"to"`
	Message string `json:"message"`
}

// impactChecker predicts the effect of configurations on a cluster. It reads the cluster once, when
// it is created.
type impactChecker struct {
	survey       balancer.Snapshot
	activeConfig *config.Config // nil if there is none
	hosts        reports.Set    // empty if no announcer responded
	queried      bool           // this program tried to fetch the subnets from an announcer
	uses         poolcheck.Uses

	activeSubnets subnet.Resolution    // activeConfig with the subnets chosen for its pools
	reports       func() subnet.Survey // fetches the nodes' subnets on the first call

	controlPlane ControlPlane
	election     plan.Snapshot
	notChecked   string // the parts of election that are only assumed
}

func newImpactChecker(ctx context.Context, connection Cluster, file string) (impactChecker, error) {
	client, err := connection.Connect(ctx)
	if err != nil {
		return impactChecker{}, err
	}
	c, stored, err := activeConfigWithSubnets(ctx, client, connection.Namespace(), file)
	if err != nil {
		return impactChecker{}, err
	}
	surveyed, err := inventory.Read(ctx, client)
	if err == nil && c == nil {
		err = refuseUnreadInstallation(ctx, client, connection.Namespace(), surveyed.Services)
	}
	j := impactChecker{survey: surveyed, activeConfig: c, controlPlane: FindControlPlane(ctx, client)}
	if c != nil {
		j.activeSubnets = subnet.Restore(*c, nil, stored)
	}
	j.reports = sync.OnceValue(func() subnet.Survey { return j.fetchSubnets(ctx, connection) })
	if err != nil {
		return j, err
	}
	if source, ok := connection.(HostSource); ok {
		j.hosts, j.queried = source.Hosts(ctx), true
		j.uses.APIServer, j.uses.ClusterInfo = source.APIServerAddresses(ctx, client)
		j.uses.Interfaces = poolcheck.InterfacesOf(j.hosts.Summaries)
	} else {
		j.uses.APIServer = ServerAddresses(ctx, ServerOf(client))
	}
	j.election, j.notChecked = j.plannerInput(ctx, client)
	return j, nil
}

// check fills in the impact of a valid configuration, and adds the warnings that depend on the
// cluster.
func (ic impactChecker) check(f *checkedFile) {
	if !ic.resolve(f) {
		return
	}
	now := time.Now()
	found := ic.survey.Impact(ic.activeConfig, f.config, now)
	f.Warnings = append(f.Warnings, ic.warnings(f.config, found, now)...)
	affected := found.Addresses()
	i := &impact{InUse: found.InUse, Affected: len(affected), Effects: effects(found.Effects), Silent: effects(found.NotAnnounced)}
	ic.predictAnnouncements(i, f.config, found)
	for _, finding := range i.Findings {
		f.Warnings = append(f.Warnings, config.Error{Path: finding.Path, Message: finding.Message})
	}
	i.NobodyAnnounces = ic.survey.NobodyAnnounces(f.config)
	i.newWarnings = slices.Concat(f.Warnings, nobodyWarning(i.NobodyAnnounces))
	if active := ic.activeConfig; active != nil {
		i.ActiveHash = active.Hash
		i.isActive = sameSettings(*active, f.config)
		before := slices.Concat(config.Warnings(*active), ic.warnings(*active, balancer.Impact{}, now), nobodyWarning(ic.survey.NobodyAnnounces(*active)))
		i.newWarnings = addedWarnings(*active, f.config, before, i.newWarnings)
	}
	if err := found.Refusal(f.config); err != nil {
		i.Refused, i.refusalReasons = err.Error(), refusalReasons(found)
	}
	f.Impact = i
}

// refusalReasons returns the reasons for refusing a configuration with the impact found. It does not
// list the IPs of a mass change, because the text output has a table of them.
func refusalReasons(found balancer.Impact) (reasons []string) {
	if err := found.LeakError(); err != nil {
		reasons = append(reasons, err.Error())
	}
	if found.MassChangeError() != nil {
		reasons = append(reasons, "it changes more than 20 %, and more than 5, of the addresses in use; if that is intended, set services.allowMassChange: true")
	}
	return reasons
}

// warnings returns the warnings about c that depend on the cluster, except for the findings of the
// preview. found is the impact of c on the allocations.
func (ic impactChecker) warnings(c config.Config, found balancer.Impact, now time.Time) []config.Error {
	return slices.Concat(
		clusterWarnings(ic.survey, c, found, now), requestWarnings(ic.survey, c, found, now),
		ic.subnetWarnings(c), ic.hostWarnings(c), ic.controlPlane.warnings(c),
	)
}

// nobodyWarning returns the warning that no node would announce any IP, or nil if why is empty.
func nobodyWarning(why balancer.NoNodeReason) []config.Error {
	if why == "" {
		return nil
	}
	return []config.Error{{Message: "no node would announce any address: " + why.Explain()}}
}

func effects(from []balancer.Effect) []effect {
	out := []effect{}
	for _, e := range from {
		to := ""
		if e.To.IsValid() {
			to = e.To.String()
		}
		out = append(out, effect{string(e.Service), e.Address.String(), string(e.Fate), to, e.Message})
	}
	return out
}

// write prints, as text, how the configuration in file would affect the cluster's Services.
func (i impact) write(w io.Writer, file string) {
	if len(i.Effects) > 0 {
		output.Table(w, "  SERVICE\tADDRESS\tBECOMES", i.Effects, func(e effect) string {
			return fmt.Sprintf("  %s\t%s\t%s", e.Service, e.Address, e.becomes())
		})
	}
	for _, e := range i.Effects {
		fmt.Fprintf(w, "%s: %s\n", file, e.Message)
	}
	for _, e := range i.Silent {
		if !i.affects(e) {
			fmt.Fprintf(w, "%s: warning: %s; this is already the case\n", file, e.Message)
		}
	}
	for _, g := range i.Gains {
		fmt.Fprintf(w, "%s: %s\n", file, g.Message)
	}
	for _, warning := range nobodyWarning(i.NobodyAnnounces) {
		fmt.Fprintf(w, "%s: warning: %v\n", file, warning)
	}
	if i.ActiveHash == "" {
		fmt.Fprintf(w, "%s: the cluster has no active configuration to compare with\n", file)
	}
	moving := ""
	if len(i.Moves) > 0 {
		moving = fmt.Sprintf(", and %d would move to another node, which resets their connections unless the nftables rules are enabled", len(i.Moves))
		output.Table(w, "  SERVICE\tADDRESS\tFROM\tTO\tCAUSE", i.Moves, func(m ownerMove) string {
			return fmt.Sprintf("  %s\t%s\t%s\t%s\t%s", strings.Join(m.Services, ", "), m.Address, m.From, m.To, m.Cause)
		})
	}
	caveat := ""
	if i.reliesOnAssumptions() {
		fmt.Fprintf(w, "%s: not checked: %s\n", file, strings.Join(i.assumed, "; "))
		caveat = ", as far as checked"
	}
	if len(i.Findings) > 0 {
		caveat = ", but " + preview.Summary(i.Findings) + ": see the warnings"
	}
	if len(i.unchecked) > 0 {
		caveat += "; not checked: " + strings.Join(i.unchecked, "; ")
	}
	fmt.Fprintf(w, "%s: %s in use, %d would change%s%s\n", file, output.Addresses(i.InUse), i.Affected, moving, caveat)
	for _, reason := range i.refusalReasons {
		fmt.Fprintf(w, "%s: the controller would refuse it, because %s\n", file, reason)
	}
}

// becomes returns the table cell for the fate of a Service's IP: the new IP, "unannounced" or
// "lost".
func (e effect) becomes() string {
	switch balancer.Fate(e.Fate) {
	case balancer.Moved:
		return e.To
	case balancer.Unannounced:
		return "unannounced"
	}
	return "lost"
}

func (i impact) affects(e effect) bool {
	for _, other := range i.Effects {
		if other.Service == e.Service && other.Address == e.Address {
			return true
		}
	}
	return false
}
