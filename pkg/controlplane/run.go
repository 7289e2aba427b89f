// Package controlplane keeps one address on a machine whose API server is ready.
// It runs on each control-plane machine and needs no cluster: the machines elect
// by gossip, announce by ARP, NDP or BGP, and forward by nftables.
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

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/echo"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/l2"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/membership"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/apiserver"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/nat"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

// Run takes part as the machine called name until ctx ends, and then hands the
// address over. It first waits for s.Files, which kubeadm may not have written yet.
func Run(ctx context.Context, name string, s Settings, log *slog.Logger) (err error) {
	if !awaitFiles(ctx, s.Files(), log) {
		return nil
	}
	l := &loop{Settings: s, log: log, self: owner.Machine{Name: name}, kicks: make(chan struct{}, 1)}
	l.api, err = apiserver.New(apiserver.Options{Kubeconfig: s.flags.Kubeconfig, Address: s.apiServer, Kick: l.kick, Log: log})
	if err != nil {
		return err
	}
	if own := l.api.Address(); slices.Contains(s.addresses, own.Addr()) {
		return fmt.Errorf("%s is both the shared address and this machine's API server: choose a free --address, or set --api-server", own.Addr())
	}
	if l.table, err = nat.Open(s.addresses); err != nil {
		return err
	}
	defer l.table.Close()
	pings, err := echo.Open()
	if err != nil {
		return fmt.Errorf("%w; this needs NET_RAW", err)
	}
	defer func() { _ = pings.Close() }()
	if l.gossip, err = l.openGossip(pings); err != nil {
		return err
	}
	l.links = links.NewWatcher(l.kick, log)
	l.speaker = l2.New(l2.Options{Node: name, Log: log, Kick: l.kick})
	defer l.speaker.Close()
	l.router = bgp.New(bgp.Options{Node: name, Password: s.password, Dial: bgp.Dial, Log: log})
	defer l.router.Close()
	return l.runWith(ctx, l.api.Run, l.links.Run, l.gossip.Run, l.status.serve)
}

// runWith runs the loop until ctx ends or a task fails. The tasks outlast the hand-over.
func (l *loop) runWith(ctx context.Context, tasks ...func(context.Context) error) error {
	lasting := context.WithoutCancel(ctx)
	background, stop := context.WithCancel(lasting)
	g, ctx := errgroup.WithContext(ctx)
	for _, task := range tasks {
		g.Go(func() error { return task(background) })
	}
	l.started = time.Now()
	l.runWhile(ctx, func() bool { return true })
	l.leave(lasting)
	stop()
	l.forgetting.Wait()
	return g.Wait()
}

func (l *loop) openGossip(pings membership.Echo) (*gossip, error) {
	key, err := readSecret(l.flags.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("--key-file: %w", err)
	}
	g := &gossip{name: l.self.Name, addresses: l.addresses, api: l.api}
	g.Members, err = membership.New(membership.Options{
		Name: g.name, Address: l.api.Address().Addr(), Port: int(l.flags.GossipPort), Label: gossipLabel,
		Detection: config.Detection(l.flags.Detection), Keys: [][]byte{key}, Peers: g.peers, Kick: l.kick, Log: l.log,
		Machines: &membership.Machines{ // nobody stands in: without its process a machine has no rules
			Echo:    pings,
			StandIn: func() map[string]time.Duration { return nil },
			Unwell:  func(context.Context, string) bool { return false },
		},
	})
	return g, err
}

func (s Settings) password(_ context.Context, secret string) (string, error) {
	password, err := readSecret(s.passwordFile(secret))
	return string(password), err
}

// readSecret returns a file without its final line break.
func readSecret(path string) ([]byte, error) {
	secret, err := os.ReadFile(path)
	if secret = bytes.TrimRight(secret, "\r\n"); err == nil && len(secret) == 0 {
		return nil, fmt.Errorf("%s is empty", path)
	}
	return secret, err
}

// awaitFiles tells whether all files came to exist before ctx ended.
func awaitFiles(ctx context.Context, paths []string, log *slog.Logger) bool {
	for _, path := range paths {
		if missing(path) {
			log.Info("waiting for a file", "path", path)
		}
		for missing(path) {
			select {
			case <-ctx.Done():
				return false
			case <-time.After(passEvery):
			}
		}
	}
	return true
}

func missing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}
