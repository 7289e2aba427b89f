package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/report"
)

const (
	reportWithin = 5 * time.Second // so that a dead machine does not hold status up
	reportAtMost = 1 << 20
)

// controlPlane asks all static pods that keep the address of the control plane.
func (g gatherer) controlPlane(ctx context.Context, c *cluster) diagnose.ControlPlane {
	found := inspect.FindControlPlane(ctx, g.client)
	out := diagnose.ControlPlane{Addresses: found.Addresses}
	if len(found.Addresses) == 0 {
		return out
	}
	if accepted, _ := g.accepted(ctx); accepted != nil { // the check of the configuration has the error
		out.Exposed = found.Exposed(*accepted)
	}
	ctx, cancel := context.WithTimeout(ctx, reportWithin)
	defer cancel()
	type answer struct {
		pod int
		report.Report
		err error
	}
	answers := make(chan answer, len(found.Pods))
	for i, pod := range found.Pods {
		out.Machines = append(out.Machines, diagnose.Machine{Node: pod.Spec.NodeName, Why: "no answer within " + reportWithin.String()})
		go func() {
			r, err := g.askMachine(ctx, c, pod.Name)
			answers <- answer{i, r, err}
		}()
	}
	for range found.Pods {
		select {
		case <-ctx.Done(): // a port-forward that still dials ignores it
			return out
		case a := <-answers:
			m := &out.Machines[a.pod]
			m.Why, m.Owner, m.Sees, m.Problems = known(a.Report, a.err).Why, a.Owner, len(a.Machines), a.Problems
		}
	}
	return out
}

func (g gatherer) askMachine(ctx context.Context, c *cluster, pod string) (r report.Report, err error) {
	config, err := c.config()
	if err != nil {
		return r, err
	}
	way := forward{config: config, client: g.client, namespace: report.Namespace, port: report.Port}
	url, done, err := way.reach(ctx, target{pod: pod})
	if err != nil {
		return r, err
	}
	defer done()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+report.Path, nil)
	if err != nil {
		return r, err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return r, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return r, fmt.Errorf("it answers %s", response.Status)
	}
	err = json.NewDecoder(io.LimitReader(response.Body, reportAtMost)).Decode(&r)
	return r, err
}

// controlPlane returns the address of the control plane and its owner, in words.
func (s summary) controlPlane() (line string) {
	for _, c := range s.Checks {
		if c.Name == diagnose.ControlPlaneCheck {
			line, _, _ = strings.Cut(c.Seen, "\n")
		}
	}
	return line
}
