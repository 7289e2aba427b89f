package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	appconfig "k8s.io/cloud-provider/app/config"
	"k8s.io/klog/v2"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
)

const (
	contactInterval = time.Second
	contactTimeout  = 10 * time.Second
	probeTimeout    = 2 * time.Second
	probeInterval   = 100 * time.Millisecond

	// started is the response that passes the startup probe. Any other response is an error
	// message.
	started = "ok"
)

// A startup serves the startup probe, which fails until this process has completed one request to
// the API server. Otherwise a rollout could replace working replicas with replicas that cannot
// reach the API server. Later outages are ignored, because they affect all replicas alike.
//
// The probe cannot use the HTTPS port: replicas on one host share that port, so an old replica
// could respond in place of the new one.
type startup struct {
	mu     sync.Mutex
	answer string
}

// runStartup serves the startup probe until ctx is cancelled. The probe passes once a request to
// the API server has succeeded.
func runStartup(ctx context.Context, c *appconfig.CompletedConfig) {
	s := &startup{answer: "the API server has not answered yet"}
	go s.await(ctx, firstRequest(c))
	socket, err := probeSocket()
	if err == nil {
		err = s.serve(ctx, socket)
	}
	if err != nil { // e.g. a second process outside a container, which is never probed
		klog.InfoS("cannot serve the startup probe", "err", err)
	}
}

// firstRequest returns a function that checks whether this replica can use the API server. With
// leader election it reads the Lease, which also verifies the credentials and the namespace.
// Otherwise it reads the public /version endpoint.
func firstRequest(c *appconfig.CompletedConfig) func(context.Context) error {
	election := c.ComponentConfig.Generic.LeaderElection
	if election.LeaderElect {
		return func(ctx context.Context) error {
			_, err := c.Client.CoordinationV1().Leases(election.ResourceNamespace).Get(ctx, election.ResourceName, metav1.GetOptions{})
			if apierrors.IsNotFound(err) { // the first leader creates it
				return nil
			}
			return err
		}
	}
	return func(ctx context.Context) error {
		err := c.Client.Discovery().RESTClient().Get().AbsPath("/version").Do(ctx).Error()
		if apierrors.IsForbidden(err) { // a cluster may hide its version
			return nil
		}
		return err
	}
}

// await retries request until it succeeds or ctx is cancelled, and records each result for the
// startup probe.
func (s *startup) await(ctx context.Context, request func(context.Context) error) {
	var logged time.Time
	_ = wait.PollUntilContextCancel(ctx, contactInterval, true, func(ctx context.Context) (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, contactTimeout)
		defer cancel()
		err := request(ctx)
		if err == nil {
			s.setAnswer(started)
			return true, nil
		}
		s.setAnswer("cannot use the API server: " + err.Error())
		if time.Since(logged) >= time.Minute {
			logged = time.Now()
			klog.ErrorS(err, "not ready: cannot use the API server, will retry")
		}
		return false, nil
	})
}

func (s *startup) setAnswer(answer string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answer = answer
}

func (s *startup) currentAnswer() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.answer
}

// probeSocket returns the name of the startup probe's abstract Unix socket, which needs no volume
// and disappears with its process. All containers on the host network share abstract names, so the
// name includes the mount namespace. The kubelet runs an exec probe in that same namespace.
func probeSocket() (string, error) {
	namespace, err := os.Readlink("/proc/self/ns/mnt")
	if err != nil {
		return "", fmt.Errorf("identify this container: %w", err)
	}
	return "@ccm-baremetal/" + namespace, nil
}

// serve listens on the Unix socket and writes the current startup state to each client, until ctx
// is cancelled. It reads nothing from clients.
func (s *startup) serve(ctx context.Context, socket string) error {
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	defer func() { _ = listener.Close() }()
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	for {
		conn, err := listener.Accept()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		// An error here only fails this one probe.
		_ = conn.SetWriteDeadline(time.Now().Add(probeTimeout))
		_, _ = io.WriteString(conn, s.currentAnswer())
		_ = conn.Close()
	}
}

// probe returns nil if the controller listening on socket has started, and otherwise the reason why
// not. It retries for probeTimeout, so that the kubelet does not warn about every healthy start.
func probe(socket string) error {
	deadline := time.Now().Add(probeTimeout)
	for {
		err := probeOnce(socket)
		if err == nil || time.Now().After(deadline) {
			return err
		}
		time.Sleep(probeInterval)
	}
}

// probeOnce reads the startup state from socket once, and returns nil if the controller has
// started.
func probeOnce(socket string) error {
	conn, err := net.DialTimeout("unix", socket, probeTimeout)
	if err != nil {
		return fmt.Errorf("cannot connect to a controller in this container: %w", err)
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetReadDeadline(time.Now().Add(probeTimeout)); err != nil {
		return err
	}
	answer, err := io.ReadAll(conn)
	switch {
	case err != nil:
		return fmt.Errorf("read the controller's response: %w", err)
	case string(answer) != started:
		return errors.New(string(answer))
	}
	return nil
}

const probeHelp = `Check whether the controller in this container has reached the API server at least once.
The manifests run this as the startup probe, so a rollout keeps the old replicas
while a new one cannot use the API server.

Exit code: 0 if the controller has reached the API server; otherwise 1, and the reason is printed.`

// newProbeCommand returns the "probe" subcommand, which the kubelet runs as the startup probe.
func newProbeCommand() *cobra.Command {
	return inspect.Quiet(&cobra.Command{
		Use:   "probe",
		Short: "Check whether the controller in this container has started",
		Long:  probeHelp,
		Args:  inspect.NoArguments,
		RunE: func(*cobra.Command, []string) error {
			socket, err := probeSocket()
			if err != nil {
				return err
			}
			return probe(socket)
		},
	})
}
