// Package controlplane keeps the control plane's virtual IP (VIP) on a host whose API server is
// ready. It runs on every control-plane host and does not need a working cluster. From its flags,
// the local API server's health and the other hosts' gossip, it elects an owner, which configures
// the VIP locally and announces it by ARP, NDP or BGP. The host that currently has the VIP is
// called active. Every host serves a status page.
//
// Start with loop.go. Each reconcile pass reads its inputs (observe.go), elects the owner (package
// owner), announces or releases the VIP (serve.go) and reports (problems.go). The loop is separate
// from the announcer's, but reuses its gossip and speaker packages.
//
// The VIP is a local address rather than a DNAT rule, because firewalld accepts every DNATed
// connection and eBPF data paths bypass conntrack. Packages local and filter implement this.
//
// Hosts discover each other through the VIP, on which the owner also relays the gossip port. A host
// can therefore join before its API server runs, and needs no stored state. For membership, Node
// objects are used only to determine a majority and to rejoin.
package controlplane

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/ping"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/l2"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/apiserver"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

// Run takes part in the VIP election under the given host name, and serves the VIP while elected.
// When ctx is cancelled, it hands the VIP over and returns. It first waits for s.Files to exist,
// because kubeadm may not have written them yet.
func Run(ctx context.Context, name string, s Settings, log *slog.Logger) error {
	l := &loop{
		Settings: s, log: log, triggers: make(chan struct{}, 1), status: &status{}, absentNodes: absentNodes{port: s.flags.GossipPort},
		self: owner.Machine{Name: name, Details: owner.Details{Known: true}},
	}
	stop, err := l.status.serve()
	if err != nil {
		return err
	}
	defer stop()
	if !l.awaitFiles(ctx) {
		return nil
	}
	l.api, err = apiserver.New(apiserver.Options{Kubeconfig: s.flags.Kubeconfig, Address: s.apiServer, Notify: l.trigger, Log: log})
	if err != nil {
		return err
	}
	if own := l.api.Address(); slices.Contains(s.addresses, own.Addr()) {
		return fmt.Errorf("%s is both the shared address and this machine's API server: choose a free --address, or set --api-server", own.Addr())
	}
	return l.open(ctx)
}

// open opens all sockets, runs the loop until ctx is cancelled or a background task fails, and
// closes the sockets again.
func (l *loop) open(ctx context.Context) error {
	l.links = links.NewWatcher(l.trigger, l.log)
	tasks := []task{l.api.Run, l.links.Run, l.absentNodes.run}
	for _, a := range l.addresses {
		e, err := openEndpoint(a, l.flags, l.api.Address())
		if err != nil {
			return err
		}
		defer e.close()
		l.endpoints = append(l.endpoints, e)
		tasks = append(tasks, e.checker.Run)
	}
	pings, err := ping.Open()
	if err != nil {
		return fmt.Errorf("%w; this needs NET_RAW", err)
	}
	defer func() { _ = pings.Close() }()
	if l.gossip, err = l.openGossip(pings); err != nil {
		return err
	}
	l.speaker = l2.New(l2.Options{Node: l.self.Name, Log: l.log, Notify: l.trigger})
	defer l.speaker.Close()
	l.router = bgp.New(bgp.Options{Node: l.self.Name, Password: l.password, Dial: bgp.Dial, Log: l.log})
	defer l.router.Close()
	watchKeyFile := func(ctx context.Context) error { return l.gossip.watchKeyFile(ctx, l.flags.KeyFile, l.log) }
	return l.runWith(ctx, append(tasks, l.gossip.Run, watchKeyFile))
}

// task is a background job that runs until its context is cancelled.
type task func(context.Context) error

// runWith runs the loop and the background tasks until ctx is cancelled or a task fails. It then
// hands the VIP over, and stops the tasks only afterwards.
func (l *loop) runWith(ctx context.Context, tasks []task) error {
	uncancelled := context.WithoutCancel(ctx)
	background, stop := context.WithCancel(uncancelled)
	g, ctx := errgroup.WithContext(ctx)
	for _, task := range tasks {
		g.Go(func() error { return task(background) })
	}
	l.started = time.Now()
	l.runWhile(ctx, func() bool { return true })
	l.leave(uncancelled)
	stop()
	return g.Wait()
}

func (s Settings) password(_ context.Context, secret string) (string, error) {
	password, err := readSecret(s.passwordFile(secret))
	return string(password), err
}

// readSecret returns a file's contents without trailing line breaks. An empty file is an error.
func readSecret(path string) ([]byte, error) {
	secret, err := os.ReadFile(path)
	if secret = bytes.TrimRight(secret, "\r\n"); err == nil && len(secret) == 0 {
		return nil, fmt.Errorf("%s is empty", path)
	}
	return secret, err
}

// awaitFiles blocks until the kubeconfig, key and password files exist. It returns false if ctx is
// cancelled first.
func (l *loop) awaitFiles(ctx context.Context) bool {
	for _, path := range l.Files() {
		if missing(path) {
			l.log.Info("waiting for a file", "path", path)
		}
		for missing(path) {
			l.reportWaiting("waiting for the file " + path)
			if !sleep(ctx, passInterval) {
				return false
			}
		}
	}
	return true
}

// sleep waits for d. It returns false if ctx is cancelled first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

func missing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}
