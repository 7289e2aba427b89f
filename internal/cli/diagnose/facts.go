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

// facts is the model, with the few findings that many checks refer to.
type facts struct {
	*model.Cluster
	config config.Config // see model.Cluster.Config

	endpoints map[string][]discovery.Endpoint // by Service
	subnets   []netip.Prefix                  // of the nodes; empty: not known

	proxy   serviceproxy.Proxy
	trouble nodeTrouble
	stuck   map[string]stuckPods // by program

	summaries []debugapi.Summary // of the announcers that have synced, by node
	unread    []string           // the nodes whose summary is missing although they are not in trouble
}

// factsOf derives the facts that many checks share.
func factsOf(c *model.Cluster) facts {
	f := facts{Cluster: c, config: c.Config(), endpoints: c.Endpoints(), subnets: c.Fleet.Subnets(), proxy: c.Proxy(), trouble: troubleOf(c)}
	f.stuck = map[string]stuckPods{config.ControllerName: stuckControllers(c), config.AnnouncerName: stuckAnnouncers(c)}
	for _, node := range slices.Sorted(maps.Keys(c.Fleet.Summaries)) {
		if s := c.Fleet.Summaries[node]; s.Waiting == "" && node != "" {
			f.summaries = append(f.summaries, s)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(c.Fleet.Unread)) {
		if _, answered := c.Fleet.Summaries[node]; !answered && !f.trouble.explains(node) {
			f.unread = append(f.unread, node)
		}
	}
	return f
}

// missing tells whether it is known that there is no such object.
func missing[T any](object model.Known[*T]) bool { return object.Why == "" && object.Value == nil }

// absent tells whether nothing of ours is installed in the namespace.
func (f facts) absent() bool { return missing(f.Deployment) && missing(f.DaemonSet) }

func (f facts) installed() bool { return !f.absent() }

// nowhereElse tells whether it is known that no other namespace has an installation.
func (f facts) nowhereElse() bool { return f.InstalledIn.Why == "" && len(f.InstalledIn.Value) == 0 }

// announcersWanted is false if there are no announcers and none are needed, because others
// announce all pools.
func (f facts) announcersWanted() bool {
	accepted := f.Accepted.Value.Config
	onlyOthers := accepted.Hash != "" && !accepted.NeedsAnnouncers()
	return f.absent() || !missing(f.DaemonSet) || !onlyOthers
}

func (f facts) controllerCanRun() bool { return f.installed() && !f.stuck[config.ControllerName].all }

// announcersNotBlocked is false if it is known why no announcer answers: their pods do not
// run, or they wait for a configuration.
func (f facts) announcersNotBlocked() bool {
	unconfigured := f.Accepted.Why == "" && f.Accepted.Value.ConfigMap == nil && !f.dryRun()
	return f.installed() && !f.stuck[config.AnnouncerName].all && (f.Fleet.Err == nil || !unconfigured)
}

func (f facts) announcersCanRun() bool { return f.announcersNotBlocked() && f.announcersWanted() }

// dryRun tells whether the controllers are known to write nothing.
func (f facts) dryRun() bool {
	return f.Deployment.Value != nil && model.IsObserveOnly(f.Deployment.Value.Spec.Template)
}

// turnsOff tells whether the Deployment's flag --controllers is known to leave one out.
func (f facts) turnsOff(controller string) bool {
	if f.Deployment.Value == nil {
		return false
	}
	controllers, given := model.Flag(f.Deployment.Value.Spec.Template, "controllers")
	has := func(item string) bool { return slices.Contains(strings.Split(controllers, ","), item) }
	return given && !has(controller) && (!has("*") || has("-"+controller))
}

// kubectl begins a command in the namespace of the installation.
func (f facts) kubectl() string { return shell.Command("kubectl -n %s", f.Namespace) }

// editService returns the command that edits a Service.
func editService(svc *v1.Service) string {
	return shell.Command("kubectl -n %s edit service %s", svc.Namespace, svc.Name)
}

// configMap names the one with the user's configuration.
func (f facts) configMap() string { return "the ConfigMap " + f.Namespace + "/" + config.UserConfigMap }

// helmRelease returns NAMESPACE/NAME of the release that owns that ConfigMap, empty if none does.
func (f facts) helmRelease() string {
	name := f.Written.Value.Annotation("meta.helm.sh/release-name")
	if name == "" {
		return ""
	}
	return f.Written.Value.Annotation("meta.helm.sh/release-namespace") + "/" + name
}

// configSource names the place where the user changes the configuration. An edit of a ConfigMap
// that Helm 4 has applied makes the next upgrade or rollback fail with a conflict.
func (f facts) configSource() string {
	if release := f.helmRelease(); release != "" {
		return "the values of the Helm release " + release
	}
	return f.configMap()
}

// editConfiguration says how to change it.
func (f facts) editConfiguration() string {
	if f.helmRelease() != "" {
		return "edit config in " + f.configSource() + ", and run helm upgrade"
	}
	return f.kubectl() + " edit configmap " + config.UserConfigMap
}

// lastEvent returns the newest of the events about an object.
func lastEvent(events []v1.Event, is func(v1.ObjectReference) bool) (last v1.Event, found bool) {
	for _, e := range events {
		if is(e.InvolvedObject) && !e.LastTimestamp.Before(&last.LastTimestamp) {
			last, found = e, true
		}
	}
	return last, found
}

// noAnnouncer is what a check says that needs one. The check of the nodes says why.
const noAnnouncer = "no announcer could be asked"

// seeNodes ends a check that is not a finding of its own, because that of the nodes has the cause.
const seeNodes = " (see nodes)"

func unknown(name, why, do string) Check { return Check{name, Unknown, why, do} }

// list joins things of which a large cluster may have thousands.
func list(items []string) string {
	const most = 10
	if len(items) <= most {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:most], ", "), len(items)-most)
}

func orNone(items []string) string { return cmp.Or(list(items), "there is none") }

// lines puts the first of some sentences on a line each.
func lines(sentences []string) string {
	const most = 5
	if len(sentences) <= most {
		return strings.Join(sentences, "\n")
	}
	return fmt.Sprintf("%s\nand %d more", strings.Join(sentences[:most], "\n"), len(sentences)-most)
}

// distinct returns names sorted, each once.
func distinct(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// onLink names a link of a node.
func onLink(node, link string) string { return node + " (" + link + ")" }

// byText has nodes by what is said of them, so that one cause is one sentence.
type byText map[string][]string

func (b byText) add(text, node string) { b[text] = append(b[text], node) }

// sentences formats the nodes and the text of each group.
func (b byText) sentences(format string) []string {
	var out []string
	for _, text := range slices.Sorted(maps.Keys(b)) {
		out = append(out, fmt.Sprintf(format, output.ShortList(b[text]), text))
	}
	return out
}

// first returns one of the nodes, empty if there is none.
func (b byText) first() string {
	if len(b) == 0 {
		return ""
	}
	return b[slices.Min(slices.Collect(maps.Keys(b)))][0]
}
