package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// facts is the input of every check: the observed cluster, and derived values that many checks
// share.
type facts struct {
	*model.Cluster
	effectiveConfig config.Config // see model.Cluster.Config

	serviceEndpoints map[string][]discovery.Endpoint // by Service
	subnets          []netip.Prefix                  // the nodes' subnets; empty if unknown

	serviceProxy serviceproxy.Proxy
	problems     nodeProblems
	stuckPods    map[string]stuckPods // by program

	summaries []debugapi.Summary // from the synced announcers, sorted by node
	unread    []string           // nodes that sent no summary, and have no known problem
}

// factsOf computes the input of the checks from the observed cluster.
func factsOf(c *model.Cluster) facts {
	f := facts{Cluster: c, effectiveConfig: c.Config(), serviceEndpoints: c.Endpoints(), subnets: c.Reports.Subnets(), serviceProxy: c.Proxy(), problems: problemsOf(c)}
	f.stuckPods = map[string]stuckPods{config.ControllerName: stuckControllers(c), config.AnnouncerName: stuckAnnouncers(c)}
	for _, node := range slices.Sorted(maps.Keys(c.Reports.Summaries)) {
		if s := c.Reports.Summaries[node]; s.Waiting == "" && node != "" {
			f.summaries = append(f.summaries, s)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(c.Reports.Unread)) {
		if _, answered := c.Reports.Summaries[node]; !answered && !f.problems.explains(node) {
			f.unread = append(f.unread, node)
		}
	}
	return f
}

// missing reports whether an object is known not to exist. It returns false if the read failed.
func missing[T any](object model.Known[*T]) bool { return object.Why == "" && object.Value == nil }

// absent reports whether the namespace is known to have neither the controller's Deployment nor the
// announcer's DaemonSet.
func (f facts) absent() bool { return missing(f.Deployment) && missing(f.DaemonSet) }

func (f facts) installed() bool { return !f.absent() }

// nowhereElse reports whether ccm-baremetal is known not to be installed in any other namespace.
func (f facts) nowhereElse() bool { return f.InstalledIn.Why == "" && len(f.InstalledIn.Value) == 0 }

// announcersWanted reports whether announcers are expected to run. It is false only if the
// controller is installed without them, and other programs announce all pools.
func (f facts) announcersWanted() bool {
	accepted := f.Accepted.Value.Config
	onlyOthers := accepted.Hash != "" && !accepted.NeedsAnnouncers()
	return f.absent() || !missing(f.DaemonSet) || !onlyOthers
}

func (f facts) controllerCanRun() bool {
	return f.installed() && !f.stuckPods[config.ControllerName].all
}

// announcersNotBlocked reports whether announcers can be expected to respond. It is false if they
// are not installed, none of their pods can start, or they are waiting for the first configuration.
func (f facts) announcersNotBlocked() bool {
	unconfigured := f.Accepted.Why == "" && f.Accepted.Value.ConfigMap == nil && !f.dryRun()
	return f.installed() && !f.stuckPods[config.AnnouncerName].all && (f.Reports.Err == nil || !unconfigured)
}

func (f facts) announcersCanRun() bool { return f.announcersNotBlocked() && f.announcersWanted() }

// dryRun reports whether the controller is known to run with --observe-only.
func (f facts) dryRun() bool {
	return f.Deployment.Value != nil && model.IsObserveOnly(f.Deployment.Value.Spec.Template)
}

// turnsOff reports whether the --controllers flag of our Deployment disables the named controller.
// It returns false if the Deployment was not read.
func (f facts) turnsOff(controller string) bool {
	if f.Deployment.Value == nil {
		return false
	}
	controllers, given := model.Flag(f.Deployment.Value.Spec.Template, "controllers")
	has := func(item string) bool { return slices.Contains(strings.Split(controllers, ","), item) }
	return given && !has(controller) && (!has("*") || has("-"+controller))
}

// kubectl returns "kubectl -n NAMESPACE" for the installation's namespace, as the start of a
// suggested command.
func (f facts) kubectl() string { return shell.Command("kubectl -n %s", f.Namespace) }

// editService returns the command that edits a Service.
func editService(svc *v1.Service) string {
	return shell.Command("kubectl -n %s edit service %s", svc.Namespace, svc.Name)
}

// configMap returns "the ConfigMap NAMESPACE/NAME" for the user's configuration, for use in
// messages.
func (f facts) configMap() string { return "the ConfigMap " + f.Namespace + "/" + config.UserConfigMap }

// helmRelease returns NAMESPACE/NAME of the Helm release that owns the user's ConfigMap, or "" if
// none does.
func (f facts) helmRelease() string {
	name := f.Written.Value.Annotation("meta.helm.sh/release-name")
	if name == "" {
		return ""
	}
	return f.Written.Value.Annotation("meta.helm.sh/release-namespace") + "/" + name
}

// configSource describes where the user should change the configuration: in the Helm values if Helm
// owns the ConfigMap, and otherwise in the ConfigMap. Editing a ConfigMap that Helm 4 has applied
// makes the next upgrade or rollback fail with a conflict.
func (f facts) configSource() string {
	if release := f.helmRelease(); release != "" {
		return "the values of the Helm release " + release
	}
	return f.configMap()
}

// editConfiguration returns the instruction for changing the configuration, with Helm or with
// kubectl edit.
func (f facts) editConfiguration() string {
	if f.helmRelease() != "" {
		return "edit config in " + f.configSource() + ", and run helm upgrade"
	}
	return f.kubectl() + " edit configmap " + config.UserConfigMap
}

// lastEvent returns the newest event whose involved object satisfies is.
func lastEvent(events []v1.Event, is func(v1.ObjectReference) bool) (last v1.Event, found bool) {
	for _, e := range events {
		if is(e.InvolvedObject) && !e.LastTimestamp.Before(&last.LastTimestamp) {
			last, found = e, true
		}
	}
	return last, found
}

// noAnnouncer is the message of a check that needs data from an announcer and has none. The nodes
// check reports the reason.
const noAnnouncer = "no announcer could be asked"

// seeNodes is appended to a finding whose cause the nodes check reports.
const seeNodes = " (see nodes)"

func unknown(name, why, do string) Check { return Check{name, Unknown, why, do} }

// list joins the first ten items with commas, and counts the rest. A large cluster may have
// thousands.
func list(items []string) string {
	const most = 10
	if len(items) <= most {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:most], ", "), len(items)-most)
}

func orNone(items []string) string { return cmp.Or(list(items), "there is none") }

// lines joins the first five sentences with newlines, and counts the rest.
func lines(sentences []string) string {
	const most = 5
	if len(sentences) <= most {
		return strings.Join(sentences, "\n")
	}
	return fmt.Sprintf("%s\nand %d more", strings.Join(sentences[:most], "\n"), len(sentences)-most)
}

// distinct returns a sorted copy of names without duplicates.
func distinct(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// onLink formats a node's interface as "NODE (INTERFACE)".
func onLink(node, link string) string { return node + " (" + link + ")" }

// byText groups node names by a message about them, so that nodes with the same problem share one
// sentence.
type byText map[string][]string

func (b byText) add(text, node string) { b[text] = append(b[text], node) }

// sentences returns one sentence per group, sorted by message. format receives a short list of the
// nodes, and then the message.
func (b byText) sentences(format string) []string {
	var out []string
	for _, text := range slices.Sorted(maps.Keys(b)) {
		out = append(out, fmt.Sprintf(format, output.ShortList(b[text]), text))
	}
	return out
}

// first returns the first node of the group whose message sorts first, or "" if b is empty.
func (b byText) first() string {
	if len(b) == 0 {
		return ""
	}
	return b[slices.Min(slices.Collect(maps.Keys(b)))][0]
}
