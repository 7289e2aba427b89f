package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

const configuration = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools:
- addresses: [198.51.100.100-198.51.100.159]
`

// patience bounds each step but the specs, on a busy machine.
const patience = 5 * time.Minute

// A cluster is a lab with the product in pods, and what Kubernetes' tests expect of it.
type cluster struct {
	*product.Deployment
	programs string // the directory with e2e and agnhost
	runs     atomic.Int32
}

// prepare adds what the specs need, and waits for the product. DNS is served until ctx ends.
func (c *cluster) prepare(ctx context.Context) error {
	if err := c.startDNS(ctx); err != nil {
		return fmt.Errorf("start the DNS server: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := c.moveClient(ctx); err != nil {
		return fmt.Errorf("move the client behind the router: %w", err)
	}
	if err := c.checkSpecs(ctx); err != nil {
		return err
	}
	if err := c.loadAgnhost(ctx); err != nil {
		return fmt.Errorf("make the image of agnhost: %w", err)
	}
	return c.RolledOut(ctx)
}

func (c *cluster) startDNS(ctx context.Context) error {
	host, err := c.Lab.Host(lab.ControlPlane)
	if err != nil {
		return err
	}
	return netns.Do(host.Namespace, func() error {
		conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(host.IPv4, 53)))
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		go serveDNS(ctx, conn, c.Lab.Client())
		return nil
	})
}

// moveClient gives the client a network of its own behind the router. A spec takes any
// source address in the nodes' /16 for a translated one.
func (c *cluster) moveClient(ctx context.Context) error {
	client, err := c.Lab.Host(lab.Client)
	if err != nil {
		return err
	}
	for _, step := range []struct{ host, command string }{
		{lab.Router, "ip link add outside type veth peer name eth1 netns " + client.Namespace},
		{lab.Router, "ip address add 203.0.113.1/24 dev outside"},
		{lab.Router, "ip link set outside up"},
		{lab.Client, "ip link delete eth0"},
		{lab.Client, "ip address add 203.0.113.2/24 dev eth1"},
		{lab.Client, "ip link set eth1 up"},
		{lab.Client, "ip route add default via 203.0.113.1"},
	} {
		if _, err := c.Lab.Run(ctx, step.host, strings.Fields(step.command)...); err != nil {
			return err
		}
	}
	return nil
}

// checkSpecs compares our list of specs with upstream's.
func (c *cluster) checkSpecs(ctx context.Context) error {
	outcomes, _, err := c.e2e(ctx, "-ginkgo.dry-run")
	if err != nil {
		return err
	}
	var texts []string
	for _, o := range outcomes {
		texts = append(texts, o.text)
	}
	return checkComplete(texts)
}

// loadAgnhost gives every node the image of the specs' pods, under the names they ask for.
func (c *cluster) loadAgnhost(ctx context.Context) error {
	listed, err := c.Lab.Output(ctx, lab.Client, filepath.Join(c.programs, "e2e"), "-list-images")
	if err != nil {
		return err
	}
	image := lab.Image{
		Names: slices.DeleteFunc(strings.Fields(listed), func(name string) bool { return !strings.Contains(name, "/agnhost:") }),
		Texts: map[string]string{"/etc/wgetrc": "tries = 1\n"}, // as BusyBox's wget in the real image
		Files: map[string]string{"/agnhost": filepath.Join(c.programs, "agnhost")},
		Programs: map[string]string{
			"/bin/sh": "bash", "/usr/local/bin/curl": "curl", "/usr/local/bin/wget": "wget", "/usr/local/bin/nc": "nc.openbsd",
		},
		Entrypoint: []string{"/agnhost"},
		Cmd:        []string{"pause"},
	}
	archive := filepath.Join(c.Lab.Dir(), "agnhost.tar")
	if err := image.Write(ctx, archive); err != nil {
		return err
	}
	return c.Lab.LoadImages(ctx, archive)
}

// removeAnnouncers returns when their pods are gone, and the router has forgotten them.
func (c *cluster) removeAnnouncers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if _, err := c.Lab.Kubectl(ctx, "--namespace", product.Namespace, "delete", "--cascade=foreground", "daemonset", product.Announcer); err != nil {
		return err
	}
	_, err := c.Lab.Run(ctx, lab.Router, "ip", "neighbour", "flush", "dev", "eth0")
	return err
}

// runSpec runs one spec, and returns Ginkgo's outcomes and the name of its log.
func (c *cluster) runSpec(ctx context.Context, s spec) ([]outcome, string, error) {
	ctx, cancel := context.WithTimeout(ctx, s.limit()+patience)
	defer cancel()
	return c.e2e(ctx, "-ginkgo.focus", regexp.QuoteMeta(s.text), "-ginkgo.timeout", s.limit().String())
}

// e2e runs the specs for load balancers that flags select. It runs on the client, which
// reaches nothing but the lab. The report decides, because Ginkgo also ends with 0 when a
// spec skips itself or none matches.
func (c *cluster) e2e(ctx context.Context, flags ...string) (outcomes []outcome, log string, err error) {
	name := fmt.Sprintf("e2e-%d", c.runs.Add(1))
	report := filepath.Join(c.Lab.LogDir(), name+".json")
	p, err := c.Lab.Start(lab.Client, name, append([]string{
		filepath.Join(c.programs, "e2e"),
		"-kubeconfig", c.Lab.AdminKubeconfig(), "-kubectl-path", c.Lab.KubectlPath(),
		"-provider", "skeleton", "-num-nodes", fmt.Sprint(len(c.Lab.Nodes())),
		"-dump-logs-on-failure=false", "-disable-log-dump", // they would try SSH
		"-ginkgo.label-filter", "Feature: containsAny LoadBalancer",
		"-ginkgo.json-report", report, "-ginkgo.v", "-ginkgo.no-color", "-ginkgo.silence-skips",
	}, flags...), []string{"KUBECACHEDIR=" + filepath.Join(c.Lab.Dir(), "kubectl")})
	if err != nil {
		return nil, "", err
	}
	log = filepath.Base(p.LogPath)
	ended := p.Wait(ctx)
	if p.Running() {
		return nil, log, errors.Join(ended, p.Kill())
	}
	text, err := os.ReadFile(report)
	if err != nil {
		return nil, log, fmt.Errorf("%s has left no report: %w", name, errors.Join(ended, err))
	}
	outcomes, err = parseReport(text)
	return outcomes, log, err
}

// keepLogs copies the logs of the specs, of Kubernetes and of the product into dir.
func (c *cluster) keepLogs(dir string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	said, err := c.Lab.Kubectl(ctx, "--namespace", product.Namespace, "logs", "--all-containers", "--prefix", "--tail=-1",
		"--selector", "app.kubernetes.io/name in ("+product.CCM+","+product.Announcer+")")
	if err != nil {
		said += err.Error() // the other logs show the cause
	}
	return errors.Join(os.WriteFile(filepath.Join(dir, "product.log"), []byte(said), 0o600), os.CopyFS(dir, os.DirFS(c.Lab.LogDir())))
}
