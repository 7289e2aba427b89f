package main

import (
	"net/netip"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// drainedBesideAnotherProgram returns the page of the drained node n2. Its only Service has address,
// and another program announces 198.51.100.0/28.
func drainedBesideAnotherProgram(t *testing.T, address string) debugapi.Plan {
	p := samples.Plan(t)
	p.Document += "- {name: cni, addresses: [198.51.100.0/28], announcedByOthers: true}\nadvertisements: [{pools: [lan], layer2: {}}]\n"
	p.World.Services = p.World.Services[:1]
	p.World.Services[0].Addresses = []netip.Addr{netip.MustParseAddr(address)}
	drainN2(&p.World)
	samples.Redecide(t, &p)
	return p
}

func TestDrainDoesNotClearANodeThatAnotherProgramMayAnnounceFrom(t *testing.T) {
	const (
		theirs, ours = "198.51.100.1", "192.0.2.100"
		cleared      = "node n2: may be rebooted"
		byCalico     = "Calico may advertise 198.51.100.1 (announcedByOthers) from it until the Node has the label " + config.LabelExclude + "=true"
		byAnother    = "Another program may still announce 198.51.100.1 (announcedByOthers)"
	)
	calico := map[string]string{"projectcalico.org/IPv4Address": "192.0.2.12/24"}
	label := func(value string) map[string]string { return map[string]string{config.LabelExclude: value} }
	for name, c := range map[string]struct {
		address             string
		annotations, labels map[string]string
		lastLine            string
		isCleared, fails    bool
	}{
		"Calico":                       {address: theirs, annotations: calico, lastLine: byCalico, fails: true},
		"Calico with only IPv6":        {address: theirs, annotations: map[string]string{"projectcalico.org/IPv6Address": "2001:db8::12/64"}, lastLine: byCalico, fails: true},
		"Calico and kubeadm's label":   {address: theirs, annotations: calico, labels: label(""), lastLine: byCalico, fails: true},
		"Calico and the label":         {address: theirs, annotations: calico, labels: label("true"), lastLine: "stops Calico from advertising 198.51.100.1", isCleared: true},
		"another program":              {address: theirs, lastLine: byAnother},
		"another program and a label":  {address: theirs, labels: label("true"), lastLine: byAnother},
		"Calico, and no Service of it": {address: ours, annotations: calico, lastLine: "--ignore-daemonsets", isCleared: true},
	} {
		t.Run(name, func(t *testing.T) {
			a, p := newAPI(t), drainedBesideAnotherProgram(t, c.address)
			node := v1.Node{ObjectMeta: meta("", "n2")}
			node.Annotations, node.Labels = c.annotations, c.labels
			a.objects["/api/v1/nodes/n2"] = node
			flags := []string{"--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p })}

			out, err := command(t, append([]string{"drain", "n2"}, flags...)...)
			lines := strings.Split(strings.TrimSpace(out), "\n")
			last := lines[len(lines)-1]
			if err != nil || !strings.Contains(last, c.lastLine) || strings.Contains(last, cleared) != c.isCleared {
				t.Errorf("drain n2: %v, want the last line to have %q, and %q: %t\n%s", err, c.lastLine, cleared, c.isCleared, out)
			}
			want := []string{c.lastLine, "error: <nil>"}
			if c.fails {
				want = []string{"!" + cleared, "error: do not reboot node n2 yet. " + byCalico}
			}
			says(t, flags, "drain n2 --require-empty", want...)
			for _, patch := range a.writes() {
				if strings.Contains(patch, "labels") {
					t.Errorf("drain has changed a label: %s", patch)
				}
			}
		})
	}
}
