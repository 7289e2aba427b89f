package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// asController is the environment variable that makes the test binary run as the controller.
const asController = "CCM_TEST_AS_CONTROLLER"

func TestMain(m *testing.M) {
	if os.Getenv(asController) != "" {
		main()
	}
	os.Exit(m.Run())
}

// controllerCommand returns a command that runs the controller.
func controllerCommand(t *testing.T, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", args...)
	cmd.Env = []string{asController + "=1"}
	return cmd
}

// leaseServer is a fake API server that also stores the Leases that a client writes.
type leaseServer struct {
	*fakeapi.Server
	holder atomic.Value // the holder in the latest Lease, as a string
}

func (s *leaseServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && strings.Contains(r.URL.Path, "/leases") {
		body, _ := io.ReadAll(r.Body) // an incomplete body cannot be decoded
		lease := &coordinationv1.Lease{}
		if _, _, err := scheme.Codecs.UniversalDeserializer().Decode(body, nil, lease); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		s.Put(lease)
		s.holder.Store(*lease.Spec.HolderIdentity)
		r.Method = http.MethodGet // respond with the stored Lease
		r.URL.Path = strings.TrimSuffix(r.URL.Path, "/"+lease.Name) + "/" + lease.Name
	}
	s.Server.ServeHTTP(w, r)
}

func TestLeaderReleasesTheLeaseWithAClosedLog(t *testing.T) {
	api := &leaseServer{Server: fakeapi.New()}
	server := httptest.NewServer(api)
	t.Cleanup(server.Close)
	cmd := controllerCommand(t, "--kubeconfig", fakeapi.Kubeconfig(t, server.URL), "--secure-port=0")
	log, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	// With the race detector, Kubernetes' libraries log the first line before the command runs.
	_, err = bufio.NewReader(log).ReadString('\n')
	if err := errors.Join(err, log.Close()); err != nil {
		t.Fatal(err)
	}
	wire.Eventually(t, time.Minute, 50*time.Millisecond, func() error {
		if api.holder.Load() == nil {
			return errors.New("the controller has not taken the Lease")
		}
		return nil
	})

	if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
		t.Errorf("exited with %v", err)
	}
	if holder := api.holder.Load(); holder != "" {
		t.Errorf("%s still holds the Lease", holder)
	}
}

func TestVersionEndsQuietlyWithoutAReader(t *testing.T) {
	var stderr strings.Builder
	cmd := controllerCommand(t, "--version")
	cmd.Stdout, cmd.Stderr = wire.ClosedPipe(t), &stderr
	// With the race detector, Kubernetes' libraries log a line at startup.
	if err := cmd.Run(); fmt.Sprint(err) != "signal: broken pipe" || strings.Contains(stderr.String(), "ccm-baremetal") {
		t.Errorf("exited with %v, and printed %q", err, &stderr)
	}
}
