package inspect

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// interrupting is a standard input whose Read simulates Ctrl-C, and then blocks until the test
// ends.
type interrupting struct {
	interrupt context.CancelFunc
	testEnded <-chan struct{}
}

func (i interrupting) Read([]byte) (int, error) {
	i.interrupt()
	<-i.testEnded
	return 0, io.EOF
}

func TestCommandsEndAtAnInterruptWhileTheyAreBusy(t *testing.T) {
	for _, cmd := range []*cobra.Command{NewImportCommand(here), NewCheckConfigCommand(here)} {
		t.Run(cmd.Name(), func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			cmd.SetArgs([]string{"-"})
			cmd.SetIn(interrupting{interrupt, t.Context().Done()})
			ended := make(chan error, 1)
			go func() { ended <- cmd.ExecuteContext(ctx) }()
			select {
			case err := <-ended:
				if !errors.Is(err, context.Canceled) || exit.Code(err) != exit.IOError {
					t.Errorf("exit code %d, %v", exit.Code(err), err)
				}
			case <-time.After(time.Minute):
				t.Fatal("it still runs")
			}
		})
	}
}

func TestImportEntersAFolderThatIsNamedByASymbolicLink(t *testing.T) {
	link := filepath.Join(t.TempDir(), "current")
	if err := os.Symlink(filepath.Dir(fakeapi.File(t, "pools.yaml", kubeVIP)), link); err != nil {
		t.Fatal(err)
	}
	stdout, stderr, err := importRun(t, "", link)
	if err != nil || !strings.Contains(stdout, "192.0.2.1-192.0.2.9") {
		t.Errorf("%v: %s%s", err, stdout, stderr)
	}
}

func TestImportReportsAnOversizedFileOfAFolderAsALoss(t *testing.T) {
	sourceFiles := filepath.Dir(fakeapi.File(t, "pools.yaml", kubeVIP))
	if err := os.WriteFile(filepath.Join(sourceFiles, "dump.json"), make([]byte, maxFileBytes+1), 0o600); err != nil {
		t.Fatal(err)
	}
	_, stderr, err := importRun(t, "", sourceFiles)
	if exit.Code(err) != exit.LossyImport || !strings.Contains(stderr, "dump.json has more than the 16 MiB") {
		t.Errorf("%v: %s", err, stderr)
	}
}
