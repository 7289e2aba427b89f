package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// seeNodes ends a check that is not a finding of its own, because that of the nodes has the cause.
const seeNodes = " (see nodes)"

func unknown(name, why, do string) Check { return Check{name, Unknown, why, do} }

// rehearsal tells whether the controllers are known to write nothing.
func (f Facts) rehearsal() bool { return f.Deployment.Why == "" && f.Deployment.Value.ObserveOnly }

// acted returns the hash of the document that announcers should act on: in a
// rehearsal the one that was written, as nothing is accepted there.
func (f Facts) acted() string {
	if f.rehearsal() {
		return f.Config.Value.User
	}
	return f.Config.Value.Accepted
}

func controller(f Facts) Check {
	const name = "controller"
	l := f.Controller.Value
	switch {
	case f.Controller.Why != "":
		return unknown(name, f.Controller.Why, "")
	case f.rehearsal() && (l.Holder == "" || l.Age > l.For):
		return Check{name, Warn, "the controller only observes: it does not lead or allocate addresses", "to end the rehearsal, remove --observe-only from the Deployment ccm-baremetal"}
	case l.Holder == "":
		return Check{name, Fail, "no controller leads: Services get no addresses", "does ccm-baremetal run? kubectl -n " + f.Namespace + " get pods -l app.kubernetes.io/name=ccm-baremetal"}
	case slices.Contains(f.Fleet.Value.Silent, l.Node) && l.Age <= l.For:
		return Check{name, Warn, "the leader was on " + l.Node + ", which is silent: new Services wait until another controller has the Lease", ""}
	case l.Age > l.For:
		return Check{name, Fail, fmt.Sprintf("%s was the leader, and has not renewed the Lease for %s", l.Holder, l.Age.Round(1e9)), "look at the log of ccm-baremetal"}
	}
	return Check{name, OK, l.Holder + " leads", ""}
}

func announcers(f Facts) Check {
	const name = "announcers"
	d := f.Announcers.Value
	const waits = "http://NODE:7957/readyz says what an announcer waits for; a new one settles first"
	const endsFor = "to end the rehearsal, remove --observe-only from the DaemonSet announcer"
	fleet := f.Fleet.Value
	gone := slices.Sorted(slices.Values(append(slices.Collect(maps.Keys(fleet.Waiting)), fleet.Gone...)))
	if len(gone) > 0 {
		d.Ready = min(d.Ready, len(fleet.Live)) // the DaemonSet learns of a dead node late
	}
	seen := fmt.Sprintf("%d of %d ready", d.Ready, d.Wanted)
	var observers, active []string
	for _, v := range f.Views {
		switch {
		case v.ObserveOnly:
			observers = append(observers, v.Node)
		case v.Announces:
			active = append(active, v.Node)
		}
	}
	switch {
	case f.leftOut():
		return Check{name, OK, "none installed: others announce all pools, which is not checked", ""}
	case f.Announcers.Why != "":
		return unknown(name, f.Announcers.Why, "")
	case len(observers) > 0:
		return Check{name, Warn, seen + "; " + strings.Join(observers, ", ") + " only observe: nothing is announced there", endsFor}
	case d.ObserveOnly:
		return Check{name, Warn, seen + "; they only observe: nothing is announced", endsFor}
	case len(fleet.Apart) > 0 && len(gone) == 0:
		return Check{name, OK, "they run" + seeNodes, ""}
	case d.Ready == 0 && len(active) > 0:
		return Check{name, Warn, seen + "; addresses are still announced by " + strings.Join(active, ", "), waits}
	case d.Ready == 0:
		return Check{name, Fail, seen, "kubectl -n " + f.Namespace + " describe daemonset announcer; " + waits + "; one that says Settling or MembershipIncomplete still announces"}
	case d.Ready < d.Wanted && d.Ready+len(gone) >= d.Wanted:
		return Check{name, OK, seen + "; missing on " + printable.Few(gone) + seeNodes, ""}
	case d.Ready < d.Wanted && len(gone) > 0:
		return Check{name, Warn, seen + "; missing on " + printable.Few(gone), ""}
	case d.Ready < d.Wanted:
		return Check{name, Warn, seen, waits}
	}
	return Check{name, OK, seen, ""}
}

func configuration(f Facts) Check {
	const name = "configuration"
	c := f.Config.Value
	const look = "kubectl baremetal check-config --cluster FILE says why; so does the event on the ConfigMap ccm-baremetal"
	switch {
	case f.Config.Why != "":
		return unknown(name, f.Config.Why, "")
	case len(c.Ignored) > 0 && c.SameText:
		return Check{name, Warn, inForce(c.Accepted) + " without these keys of a later release: " + printable.And(c.Ignored), "upgrade again, or remove them: no edit is accepted while they are there"}
	case c.OtherKeys != nil:
		return Check{name, Fail, "the ConfigMap ccm-baremetal has no key " + config.ConfigMapKey + "; its keys: " + orNone(c.OtherKeys), "create it with --from-file " + config.ConfigMapKey + "=FILE"}
	case c.MassChange:
		return Check{name, Fail, fmt.Sprintf("hash %s is in force; %s was refused as a mass change: it takes away, moves or silences too many addresses", c.Accepted, c.User),
			"kubectl baremetal check-config --cluster FILE lists them; if you mean it, set services.allowMassChange: true"}
	case c.Faults != "" && c.Accepted != "":
		return Check{name, Fail, "the ConfigMap ccm-baremetal has errors: " + c.Faults + "\nhash " + c.Accepted + " stays in force",
			"correct them, or upgrade if they are keys of a later release: kubectl -n " + f.Namespace + " edit configmap ccm-baremetal"}
	case c.Faults != "":
		return Check{name, Fail, "the ConfigMap ccm-baremetal has errors: " + c.Faults, "correct them: kubectl -n " + f.Namespace + " edit configmap ccm-baremetal"}
	case f.rehearsal() && c.User != "" && c.User != c.Accepted:
		return Check{name, Warn, "hash " + c.User + " is rehearsed, and " + inForce(c.Accepted), "only a controller without --observe-only puts a configuration in force"}
	case c.Accepted == "":
		return Check{name, Fail, inForce(""), "write one into the ConfigMap ccm-baremetal, key config.yaml"}
	case c.User == "":
		return Check{name, Warn, "hash " + c.Accepted + " is in force, and there is no ConfigMap ccm-baremetal", "that is correct only if the controller reads a file (--cloud-config)"}
	case c.User != c.Accepted:
		return Check{name, Fail, fmt.Sprintf("hash %s is in force, but the ConfigMap has %s", c.Accepted, c.User), look}
	case c.AllowsMassChange:
		return Check{name, Warn, inForce(c.Accepted) + "; services.allowMassChange is on, so any edit may take all addresses away", "remove that key"}
	}
	return Check{name, OK, inForce(c.Accepted), ""}
}

func inForce(hash string) string {
	if hash == "" {
		return "no configuration is in force"
	}
	return "hash " + hash + " is in force"
}

// exclude lists who carries the label, also with the empty value that kubectl
// get nodes -L does not show.
func exclude(f Facts) Check {
	const name = "exclude-label"
	if f.Nodes.Why != "" {
		return unknown(name, f.Nodes.Why, "")
	}
	carriers := byText{}
	silent, able := 0, 0
	for _, n := range f.Nodes.Value {
		if n.Windows {
			continue
		}
		able++
		if n.Exclude == nil {
			continue
		}
		value := "present and empty, as kubeadm sets it"
		if *n.Exclude != "" {
			value = fmt.Sprintf("%q", *n.Exclude)
		}
		carriers.add(value, n.Name)
		if !isFalse(*n.Exclude) {
			silent++
		}
	}
	seen := fmt.Sprintf("label %s on %s", config.LabelExclude, strings.Join(carriers.sentences("%s (%s)"), ", "))
	const do = "to let such a node announce: kubectl label node NODE " + config.LabelExclude + "-"
	switch {
	case len(carriers) == 0:
		return Check{name, OK, "no Node carries " + config.LabelExclude, ""}
	case f.Config.Why == "" && f.Config.Value.IgnoreExclude:
		return Check{name, OK, seen + "; the configuration ignores it", ""}
	case silent == able:
		return Check{name, Fail, seen + ": no Node is left to announce anything", do}
	case silent == 0:
		return Check{name, OK, seen + ", each with a false value, which does not count", ""}
	}
	return Check{name, Warn, seen, do}
}

// isFalse tells whether a value is one that strconv.ParseBool takes for false.
func isFalse(value string) bool {
	return slices.Contains([]string{"0", "f", "F", "false", "FALSE", "False"}, value)
}

// gossip compares what the announcers see of each other.
func gossip(f Facts) Check {
	const name = "gossip"
	var asked, mute, gaps []string
	for _, v := range f.Views {
		if v.Why != "" {
			mute = append(mute, v.Node+" ("+v.Why+")")
			continue
		}
		asked = append(asked, v.Node)
	}
	for _, v := range f.Views {
		if v.Why != "" {
			continue
		}
		for _, other := range asked {
			if !slices.Contains(v.Members, other) {
				gaps = append(gaps, v.Node+" does not see "+other)
			}
		}
	}
	do := cmp.Or(f.Fleet.Value.Remedy, "open port 7956 between all nodes, TCP and UDP") + "; the logs name refused packets"
	switch {
	case len(gaps) > 0:
		return Check{name, Fail, strings.Join(gaps, ", "), do}
	case len(asked) == 0:
		return unknown(name, "no announcer could be asked: "+orNone(mute), "you need the right to create pods/portforward, or --announcer-url")
	case len(mute) > 0:
		return unknown(name, seeing(len(asked))+"; not asked: "+strings.Join(mute, ", "), "")
	}
	unexplained := func(node string) bool { return !f.Fleet.Value.explains(node) }
	if i := slices.IndexFunc(f.Views, func(v View) bool { return slices.ContainsFunc(v.Missing, unexplained) }); i >= 0 {
		v := f.Views[i]
		return Check{name, Warn, v.Node + " is in a minority without announcers on " + strings.Join(v.Missing, ", "), "run the DaemonSet there, or leave those Nodes out of the advertisements' nodeSelector"}
	}
	return Check{name, OK, seeing(len(asked)), ""}
}

func seeing(announcers int) string {
	return printable.Count(announcers, "announcer answers", "announcers see each other")
}

func orNone(list []string) string {
	if len(list) == 0 {
		return "there is none"
	}
	return strings.Join(list, ", ")
}

// sameConfig looks for members that act on another document.
func sameConfig(f Facts) Check {
	const name = "same-configuration"
	wanted := f.acted()
	if f.Config.Why != "" || wanted == "" {
		return unknown(name, "the configuration in force is not known", "")
	}
	i := slices.IndexFunc(f.Views, func(v View) bool { return v.Why == "" })
	if i < 0 {
		return unknown(name, "no announcer could be asked", "")
	}
	var differ []string
	for member, hash := range f.Views[i].Config {
		if hash != "" && hash != wanted {
			differ = append(differ, member+" ("+hash+")")
		}
	}
	slices.Sort(differ)
	if len(differ) > 0 {
		return Check{name, Warn, "other configurations are used by " + strings.Join(differ, ", "), "that is normal just after an edit; otherwise check that these announcers reach the API server"}
	}
	if i := slices.IndexFunc(f.Views, func(v View) bool { return len(v.NeedsRestart) > 0 }); i >= 0 {
		v := f.Views[i]
		return Check{name, Warn, "the announcer on " + v.Node + " has not applied " + strings.Join(v.NeedsRestart, ", "), "kubectl -n " + f.Namespace + " rollout restart daemonset announcer"}
	}
	return Check{name, OK, "all announcers act on " + wanted, ""}
}

// conflicts lists the addresses that somebody else claims. Announcers know it
// first; conditions still know it while a new owner has not looked yet.
func conflicts(f Facts) Check {
	const name = "conflicts"
	all := map[netip.Addr]string{}
	maps.Copy(all, f.Conflicts.Value)
	for _, v := range f.Views {
		maps.Copy(all, v.Conflicts)
	}
	switch {
	case len(all) > 0:
		return Check{name, Fail, strings.Join(slices.Sorted(maps.Values(all)), "\n"), foreignRemedy}
	case f.Conflicts.Why != "":
		return unknown(name, f.Conflicts.Why, "")
	}
	return Check{name, OK, "no address conflict is reported", ""}
}
