package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// installation returns the warning that ccm-baremetal is not installed in the namespace, and points
// to another namespace or a failed Helm hook if there is one.
func installation(f facts) Check {
	const name = "installation"
	seen := "not installed in namespace " + f.Namespace
	if others := f.InstalledIn.Value; len(others) > 0 {
		return Check{name, Warn, seen + ", but in " + output.List(others), "use --install-namespace " + shell.Quote(others[0])}
	}
	if len(f.HookRefused) > 0 {
		return refusedHook(f, name)
	}
	if f.InstalledIn.Why != "" {
		return Check{name, Warn, seen + ", and other namespaces could not be searched", "if it is in another one: --install-namespace"}
	}
	return Check{name, Warn, seen + ", nor in another", ""}
}

// refusedHook reports that the pod of the chart's hook was not admitted. A tenant can write such an
// event in their own namespace. So the event's message, and the advice to allow privileged pods,
// are shown only for the namespace that the command was run for.
func refusedHook(f facts, name string) Check {
	const seen = "not installed: Helm could not run the chart's hook in namespace "
	own := slices.DeleteFunc(slices.Clone(f.HookRefused), func(e v1.Event) bool { return e.Namespace != f.Namespace })
	if e, found := lastEvent(own, func(v1.ObjectReference) bool { return true }); found {
		label := shell.Command("kubectl label --overwrite namespace %s pod-security.kubernetes.io/enforce=privileged", f.Namespace)
		return Check{name, Warn, seen + f.Namespace + "\n  " + sanitize.Line(e.Message), "allow its pod, and install again; for Pod Security: " + label}
	}
	var namespaces []string
	for _, e := range f.HookRefused {
		namespaces = append(namespaces, e.Namespace)
	}
	return Check{name, Warn, seen + output.ShortList(distinct(namespaces)) + ", according to an event there",
		"if you tried to install there, run this command again with --install-namespace and that name"}
}

// beforeInstallation reports for doctor that ccm-baremetal is not installed. Users run doctor
// before installing, so the verdict is OK, unless a Service depends on an installation, Helm's hook
// was refused, or another namespace may have one.
func beforeInstallation(f facts) Check {
	c := installation(f)
	unused := f.Services.Why == "" && !slices.ContainsFunc(f.Services.Value, func(svc v1.Service) bool { return balancer.Allocated(&svc) != nil })
	if f.nowhereElse() && unused && len(f.HookRefused) == 0 {
		c.Verdict = OK
		c.Seen += "; the checks below say whether the cluster is ready for it"
	}
	return c
}

// leader describes the holder of the controllers' Lease.
type leader struct {
	identity string        // empty if there is no holder
	age      time.Duration // the time since the last renewal
	expired  bool
	skewed   bool // it renews the Lease, but its clock differs from ours by about age
}

func leaderOf(c *model.Cluster) leader {
	if !model.IsHeld(c.Lease.Value) {
		return leader{}
	}
	age, current := model.LeaseAge(c.Lease.Value, c.Now)
	return leader{identity: *c.Lease.Value.Spec.HolderIdentity, age: age, expired: !current && !c.LeaseRenewed, skewed: !current && c.LeaseRenewed}
}

func (l leader) leads() bool { return l.identity != "" && !l.expired }

// node returns the name of the node on which the leader runs. The Lease's identity begins with the
// leader's host name, which is the pod's name or, with host networking, the node's.
func (l leader) node(c *model.Cluster) string {
	host, _, _ := strings.Cut(l.identity, "_")
	for _, p := range c.PodsOf(config.ControllerName) {
		if p.Name == host || strings.HasPrefix(p.Spec.NodeName, host+".") {
			return p.Spec.NodeName
		}
	}
	return host
}

// controllerLog returns the kubectl command that prints the controller's log.
func (f facts) controllerLog() string {
	return f.kubectl() + " logs -l " + config.LabelName + "=" + config.ControllerName
}

// controller checks that a controller holds the Lease and renews it.
func controller(f facts) Check {
	const name = "controller"
	l := leaderOf(f.Cluster)
	switch {
	case f.Lease.Why != "":
		return unknown(name, f.Lease.Why, "")
	case f.dryRun() && !l.leads():
		return Check{name, Warn, "the controller only observes: it does not lead or allocate addresses",
			endDryRun("Deployment " + f.Namespace + "/" + config.ControllerName)}
	case l.identity == "":
		return Check{name, Fail, "no controller leads: Services get no addresses", "does ccm-baremetal run? " + f.kubectl() + " get pods -l app.kubernetes.io/name=ccm-baremetal"}
	case l.skewed:
		return Check{name, Warn, fmt.Sprintf("%s leads, but its clock and the one here differ by %s", l.identity, l.age.Abs().Round(time.Second)), "check NTP here and on " + l.node(f.Cluster)}
	case l.expired && l.age < 0:
		return unknown(name, fmt.Sprintf("%s has the Lease, which is dated %s ahead, and was not seen to renew it", l.identity, (-l.age).Round(time.Second)), "check NTP, and "+f.controllerLog())
	case l.expired:
		return Check{name, Fail, fmt.Sprintf("%s was the leader, and has not renewed the Lease for %s", l.identity, l.age.Round(time.Second)), f.controllerLog() + " may say why"}
	case slices.Contains(f.problems.unreachable, l.node(f.Cluster)):
		return Check{name, Warn, "the leader was on " + l.node(f.Cluster) + ", which is silent: new Services wait until another controller has the Lease", ""}
	}
	if pod := unreadyController(f); pod != "" {
		return Check{name, Warn, l.identity + " leads, but " + pod + " runs and is not ready: it may not reach the API server", f.kubectl() + " logs " + shell.Quote(pod) + " says why"}
	}
	return Check{name, OK, l.identity + " leads", ""}
}

// unreadyController returns the name of a controller pod that has run for over 30 s without
// becoming ready. It returns "" if there is none, or if no configuration has been accepted yet.
func unreadyController(f facts) string {
	const startupTime = 30 * time.Second
	if f.Accepted.Value.ConfigMap == nil {
		return ""
	}
	for _, p := range f.PodsOf(config.ControllerName) {
		for _, c := range p.Status.ContainerStatuses {
			hasHadTime := c.State.Running != nil && f.Now.Sub(c.State.Running.StartedAt.Time) > startupTime
			if hasHadTime && !c.Ready && isAlive(p) {
				return p.Name
			}
		}
	}
	return ""
}

// announcers checks that the DaemonSet's pods are ready, and not in a dry run.
func announcers(f facts) Check {
	const name = "announcers"
	const waits = "http://NODE:7957/readyz says what an announcer waits for; a new one settles first"
	daemonSet := "DaemonSet " + f.Namespace + "/" + config.AnnouncerName
	switch {
	case !f.announcersWanted():
		return Check{name, OK, "none installed: others announce all pools, which is not checked", ""}
	case f.DaemonSet.Value == nil:
		return unknown(name, cmp.Or(f.DaemonSet.Why, "there is no "+daemonSet), "")
	}
	set := f.DaemonSet.Value
	ready, wanted := int(set.Status.NumberReady), int(set.Status.DesiredNumberScheduled)
	gone := distinct(slices.Concat(f.problems.waiting, f.problems.gone))
	if len(gone) > 0 {
		ready = min(ready, len(f.liveNodes())) // the DaemonSet's status lags behind a node's death
	}
	var observers, active []string
	for _, s := range f.summaries {
		switch {
		case s.ObserveOnly:
			observers = append(observers, s.Node)
		case len(s.Answers) > 0 || s.Advertises:
			active = append(active, s.Node)
		}
	}
	seen := fmt.Sprintf("%d of %d ready", ready, wanted)
	endsDryRun := endDryRun(daemonSet)
	switch {
	case len(observers) > 0:
		return Check{name, Warn, seen + "; " + list(observers) + " only observe: nothing is announced there", endsDryRun}
	case model.IsObserveOnly(set.Spec.Template):
		return Check{name, Warn, seen + "; they only observe: nothing is announced", endsDryRun}
	case len(f.problems.partitioned) > 0 && len(gone) == 0:
		return Check{name, OK, "they run" + seeNodes, ""}
	case ready == 0 && len(active) > 0:
		return Check{name, Warn, seen + "; addresses are still announced by " + list(active), waits}
	case ready == 0:
		return Check{name, Fail, seen, f.kubectl() + " describe daemonset announcer; " + waits + "; one that says Settling or MembershipIncomplete still announces"}
	case ready < wanted && ready+len(gone) >= wanted:
		return Check{name, OK, seen + "; missing on " + output.ShortList(gone) + seeNodes, ""}
	case ready < wanted && len(gone) > 0:
		return Check{name, Warn, seen + "; missing on " + output.ShortList(gone), ""}
	case ready < wanted:
		return Check{name, Warn, seen, waits}
	}
	return Check{name, OK, seen, ""}
}

// versions shows the versions of the controller, the announcers and the plugin. It warns if the
// pods run different versions.
func versions(f facts) []Check {
	controllers, tags := f.imageTags(config.ControllerName), f.imageTags(config.AnnouncerName)
	builds := byText{}
	for _, s := range f.summaries {
		builds.add(cmp.Or(s.Version, "older than v0.2.0"), s.Node)
	}
	announcers := tags
	if len(builds) > 1 || len(tags) == 0 {
		announcers = builds // one tag may stand for several builds
	}
	seen := slices.Concat(running("controller", controllers), running("announcers", announcers), []string{"plugin " + f.Plugin})
	c := Check{VersionsCheck, OK, output.ShortCommits(strings.Join(seen, "; ")), ""}
	mixed := len(announcers) > 1 || len(controllers) > 1
	for tag := range controllers {
		mixed = mixed || len(tags) > 0 && tags[tag] == nil && !strings.HasPrefix(tag, "@")
	}
	if mixed && !f.problems.refusesKeys() {
		c.Verdict, c.Do = Warn, "that is normal during a rollout: "+f.kubectl()+" rollout status daemonset/announcer"
	}
	return []Check{c}
}

// VersionsCheck is the name of the finding that lists the running versions.
const VersionsCheck = "versions"

// imageTags returns the nodes on which a program runs, by the tag of its image there.
func (f facts) imageTags(program string) byText {
	nodes := byText{}
	for _, p := range f.PodsOf(program) {
		for _, c := range p.Spec.Containers {
			if c.Name == program && p.Status.Phase == v1.PodRunning {
				nodes.add(tagOf(c.Image), p.Spec.NodeName)
			}
		}
	}
	return nodes
}

// tagOf returns the tag of an image, or else "@" and the beginning of its digest.
func tagOf(image string) string {
	name, digest, pinned := strings.Cut(image, "@")
	if _, tag, tagged := strings.Cut(name[strings.LastIndex(name, "/")+1:], ":"); tagged {
		return tag
	}
	if pinned {
		return "@" + digest[:min(len(digest), len("sha256:")+12)]
	}
	return "latest"
}

// running formats the versions of program as a single element, or returns nil if it runs nowhere.
// nodes maps each version to its nodes, which are listed only if there are several versions.
func running(program string, nodes map[string][]string) []string {
	var words []string
	for _, version := range slices.Sorted(maps.Keys(nodes)) {
		if len(nodes) > 1 {
			version += " on " + output.ShortList(nodes[version])
		}
		words = append(words, version)
	}
	if len(words) == 0 {
		return nil
	}
	return []string{program + " " + strings.Join(words, ", ")}
}

// endDryRun returns the advice for turning off --observe-only in the named workload.
func endDryRun(workload string) string {
	return "to end the dry run, set the Helm value observeOnly=false, or remove --observe-only from the " + workload
}
