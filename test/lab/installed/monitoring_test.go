package installed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
)

// monitoring has real scrapers watch the cluster, whose pool dmz is full on purpose. It comes
// before any other fault, because VictoriaMetrics takes a counter's first value for an increase.
func (c *tableCluster) monitoring(t *testing.T) {
	c.waitSpread(t)
	c.baremetal(t, "moved from|nothing to move", "rebalance")
	all := c.startScrapers(t)
	all.eventually(t, "both programs", func(ctx context.Context, s scraper) error {
		up, err := s.query(ctx, "up", "job")
		if err == nil && (up["announcer"] != float64(len(c.Nodes())) || up["ccm-baremetal"] != 2) {
			err = fmt.Errorf("up are %v", up)
		}
		return err
	})
	all.eventually(t, "no alert", func(ctx context.Context, s scraper) error { return s.holdsOnly(ctx, t) })

	c.countDatagrams(t, all)
	for _, s := range all {
		expect.Must(t, s.holdsOnly(expect.Bounded(t), t))
	}

	const victim = "n3" // rebalance has given it addresses, and it has no pod that later steps need
	expect.Must(t, c.KillNode(expect.Bounded(t), victim))
	all.eventually(t, "the alert", func(ctx context.Context, s scraper) error { return s.holdsOnly(ctx, t, "CCMBaremetalNodeDied") })
	all.eventually(t, "the panel of moves", func(ctx context.Context, s scraper) error {
		return s.panelShows(ctx, t, "Moves in five minutes, by cause", "cause", "machine silent")
	})

	c.kubectl(t, "-n", "shop", "delete", "service", "counted", "another")
	c.reviveConfigured(t, victim)
	c.waitReady(t)
	for _, address := range c.web[:2] {
		c.waitAnswerFrom(t, address, victim)
	}
}

// countDatagrams sends to a new Service before and after another one is added.
func (c *tableCluster) countDatagrams(t *testing.T, all scrapers) {
	const datagrams = 25
	counted := c.exposeBoth(t, "counted", "web", corev1.ServiceExternalTrafficPolicyCluster, nil)
	owner := c.owner(t, counted[0])
	expect.Eventually(t, "both addresses to be announced", func(ctx context.Context) error {
		said, err := c.runPlugin(ctx, "explain", "shop/counted")
		if err == nil && strings.Count(said, "reports that it announces it") != len(counted) {
			err = errors.New(said)
		}
		return err
	})
	c.baremetal(t, `traffic +`+owner+`: no packet from a client`, "explain", counted[0].String())
	c.sendDatagrams(t, counted, datagrams)
	c.owner(t, c.exposeBoth(t, "another", "web", corev1.ServiceExternalTrafficPolicyCluster, nil)[0])
	c.sendDatagrams(t, counted, datagrams)
	c.baremetal(t, fmt.Sprintf(`traffic +%s: %d packets from clients`, owner, 2*datagrams), "explain", counted[0].String())
	all.eventually(t, "the datagrams", func(ctx context.Context, s scraper) error {
		packets, err := s.query(ctx, `announcer_traffic_packets_total{services="shop/counted"}`, "address")
		if err == nil && (packets[counted[0].String()] != 2*datagrams || packets[counted[1].String()] != 2*datagrams) {
			err = fmt.Errorf("it has %v", packets)
		}
		return err
	})
	all.eventually(t, "the panel of traffic", func(ctx context.Context, s scraper) error {
		c.sendDatagrams(t, counted, 1)
		return s.panelShows(ctx, t, "Traffic from clients, by Service and node", "services", "shop/counted")
	})
}

// sendDatagrams sends to a closed port, and so needs no pod that listens. Each has its own
// socket, because a refusal fails the next write.
func (c *cluster) sendDatagrams(t *testing.T, addresses []netip.Addr, each int) {
	t.Helper()
	for _, address := range slices.Repeat(addresses, each) {
		conn, err := netns.Dialer(c.host(t, lab.Client).Namespace)(t.Context(), "udp", netip.AddrPortFrom(address, 9).String())
		expect.Must(t, err)
		_, err = conn.Write([]byte("?"))
		expect.Must(t, err)
		expect.Must(t, conn.Close())
	}
}

// holdsOnly returns an error unless the expressions of exactly these alerts are true, however
// briefly.
func (s scraper) holdsOnly(ctx context.Context, t *testing.T, want ...string) error {
	var file struct {
		Groups []struct {
			Rules []struct{ Alert, Expr string }
		}
	}
	expect.Must(t, yaml.Unmarshal([]byte(readFile(t, manifests(t, "monitoring/alerts.yaml"))), &file))
	var holding []string
	for _, g := range file.Groups {
		for _, r := range g.Rules {
			series, err := s.query(ctx, r.Expr, "")
			if err != nil {
				return err
			}
			if len(series) > 0 {
				holding = append(holding, r.Alert)
			}
		}
	}
	if !slices.Equal(holding, want) {
		return fmt.Errorf("%q hold, want %q", holding, want)
	}
	return nil
}

// panelShows fails unless the first query of a panel has a line above 0 with that label value.
func (s scraper) panelShows(ctx context.Context, t *testing.T, title, label, value string) error {
	type panel struct {
		Title   string
		Targets []struct{ Expr string }
	}
	var dashboard struct{ Panels []panel }
	expect.Must(t, json.Unmarshal([]byte(readFile(t, manifests(t, "monitoring/dashboard.json"))), &dashboard))
	i := slices.IndexFunc(dashboard.Panels, func(p panel) bool { return p.Title == title })
	if i < 0 {
		t.Fatalf("the dashboard has no panel %q", title)
	}
	lines, err := s.query(ctx, strings.ReplaceAll(dashboard.Panels[i].Targets[0].Expr, "$cluster", ""), label)
	if err == nil && lines[value] <= 0 {
		return fmt.Errorf("it shows %v", lines)
	}
	t.Logf("%s: %s: %v", s.name, title, lines)
	return err
}
