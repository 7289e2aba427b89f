// Package dump implements the dump command. It collects API objects, debug pages and logs, masks
// the secrets in them, and writes one archive for a bug report. mask.go masks JSON, and masktext.go
// masks free text.
package dump

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/metadata"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/doctor"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/history"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const dumpHelp = `Write one archive for a bug report: the output of doctor and history, the debug pages of
all announcers, LoadBalancer Services, Nodes, EndpointSlices, events, and the objects and
recent logs of ccm-baremetal.

It reads only the names of Secrets, never their values. Everywhere else it masks
values after names such as password, token or api_key, credentials in URLs, PEM
blocks, and kubectl's last applied configuration.
errors.txt lists what could not be read, with the cause. The archive contains names and
IP addresses, so review it before you send it.

With more than 16 announcers, summaries.json has each node's own state, and plans/ stops
after about 64 MiB of full plans. Nodes whose views differ come first, and errors.txt
counts the plans left out. In such clusters, progress goes to the standard error.

Exit code: 0, also if parts could not be read; 1 if there is no archive; 130 after Ctrl-C,
which writes no archive.`

const dumpExamples = `  kubectl baremetal dump
  kubectl baremetal dump -f - | tar tzf -`

// NewCommand returns the dump command.
func NewCommand(c *cluster.Cluster) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:     "dump",
		Short:   "Write one archive for a bug report, without secrets",
		Long:    dumpHelp,
		Example: dumpExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if file == "" {
				file = "ccm-baremetal-" + time.Now().UTC().Format("20060102-150405") + ".tar.gz"
			}
			archive, count, err := pack(cmd.Context(), c, cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			if file == "-" {
				_, err = sanitize.Raw(cmd.OutOrStdout()).Write(archive)
				return err
			}
			if err := os.WriteFile(file, archive, 0o600); err != nil {
				return fmt.Errorf("write the archive: %w", err)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: %d files. Review it before you send it: it contains names and IP addresses.\n", file, count)
			return err
		},
	}
	cmd.Flags().StringVarP(&file, "file", "f", "", "write this `file`, - for the standard output; default: ccm-baremetal-TIME.tar.gz")
	return cmd
}

// dump builds the archive. It compresses each file as it arrives, because the uncompressed files
// may not fit in memory. A file that cannot be read becomes a line in errors.txt, and does not stop
// the dump.
type dump struct {
	mu     sync.Mutex // files are collected concurrently
	now    time.Time
	out    bytes.Buffer
	packed *gzip.Writer
	files  *tar.Writer
	count  int
	errs   []string

	progress io.Writer
}

func newDump(now time.Time, progress io.Writer) *dump {
	d := &dump{now: now, progress: progress}
	d.packed = gzip.NewWriter(&d.out)
	d.files = tar.NewWriter(d.packed)
	return d
}

// write adds a file to the archive, without masking it. name must not come from untrusted input.
func (d *dump) write(name string, text []byte) {
	head := &tar.Header{Name: "ccm-baremetal/" + name, Mode: 0o600, Size: int64(len(text)), ModTime: d.now, Format: tar.FormatPAX}
	d.mu.Lock()
	err := d.files.WriteHeader(head)
	if err == nil {
		_, err = d.files.Write(text)
	}
	d.count++
	d.mu.Unlock()
	if err != nil {
		d.noteError(name, err)
	}
}

// progressf prints one line of progress.
func (d *dump) progressf(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fmt.Fprintf(d.progress, format+"\n", args...)
}

// noteError records for errors.txt why the named file is missing from the archive.
func (d *dump) noteError(name string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.errs = append(d.errs, name+": "+maskError(err.Error())+"\n")
}

// add writes value to the archive as JSON, with secrets masked. If err is not nil, it records the
// error instead.
func (d *dump) add(name string, value any, err error) {
	var text []byte
	if err == nil {
		text, err = json.Marshal(value)
	}
	if err == nil {
		text, err = masked(text)
	}
	if err != nil {
		d.noteError(name, err)
		return
	}
	d.write(name, text)
}

// pack collects the diagnostic data of a cluster, and returns it as a tar.gz archive, with the
// number of files.
func pack(ctx context.Context, c *cluster.Cluster, progress io.Writer) ([]byte, int, error) {
	client, err := c.Connect(ctx)
	if err != nil {
		return nil, 0, err
	}
	d := newDump(time.Now(), progress)
	if err := cluster.Ping(ctx, client); err != nil {
		return nil, 0, err
	}
	cluster.Parallel(
		func() {
			found, err := doctor.Examine(ctx, c, gather.Sample)
			d.add("doctor.json", found, err)
		},
		func() { d.plans(ctx, c) },
		func() { d.history(ctx, c) },
		func() { d.objects(ctx, client, c.Namespace()); d.secrets(ctx, c) },
		func() { d.logs(ctx, client, c.Namespace(), c.RequestTimeout(cluster.IdleTimeout)) },
	)
	if err := cluster.Interrupted(ctx); err != nil {
		return nil, 0, err
	}
	return d.archive()
}

// history adds the merged event journals of all announcers to the archive, as JSON and as text.
func (d *dump) history(ctx context.Context, c *cluster.Cluster) {
	h, err := history.Read(ctx, c, 0)
	d.add("history.json", h, err)
	if err == nil {
		var text strings.Builder
		h.PrintWide(&text)
		d.write("history.txt", []byte(maskText(text.String())))
	}
}

// objects adds the relevant API objects to the archive: LoadBalancer Services, Nodes,
// EndpointSlices, events, and the installation's own objects in namespace.
func (d *dump) objects(ctx context.Context, client kubeclient.Client, namespace string) {
	var o metav1.ListOptions
	core := client.CoreV1()
	version, err := client.Discovery().ServerVersion()
	d.add("version.json", version, err)
	services, err := core.Services("").List(ctx, o)
	if err == nil {
		services.Items = slices.DeleteFunc(services.Items, func(s v1.Service) bool { return s.Spec.Type != v1.ServiceTypeLoadBalancer })
	}
	d.add("services.json", services, err)
	nodes, err := core.Nodes().List(ctx, o)
	d.add("nodes.json", nodes, err)
	endpoints, err := client.DiscoveryV1().EndpointSlices("").List(ctx, o)
	d.add("endpointslices.json", endpoints, err)
	for _, name := range []string{config.UserConfigMap, config.AcceptedConfigMap} {
		m, err := core.ConfigMaps(namespace).Get(ctx, name, metav1.GetOptions{})
		d.add("configmap-"+name+".json", m, err)
	}
	lease, err := client.CoordinationV1().Leases(namespace).Get(ctx, config.LeaseName, metav1.GetOptions{})
	d.add("lease.json", lease, err)
	set, err := client.AppsV1().DaemonSets(namespace).Get(ctx, config.AnnouncerName, metav1.GetOptions{})
	d.add("daemonset.json", set, err)
	deployment, err := client.AppsV1().Deployments(namespace).Get(ctx, config.ControllerName, metav1.GetOptions{})
	d.add("deployment.json", deployment, err)
	events, err := core.Events("").List(ctx, metav1.ListOptions{FieldSelector: "involvedObject.kind=Service"})
	d.add("events.json", events, err)
	own, err := core.Events(namespace).List(ctx, o)
	d.add("events-"+namespace+".json", own, err)
}

// secrets adds the names of the Secrets in the installation's namespace to the archive. It requests
// only metadata, so their data never leaves the API server.
func (d *dump) secrets(ctx context.Context, c *cluster.Cluster) {
	config, err := c.RESTConfig()
	if err != nil {
		d.noteError("secrets.json", err)
		return
	}
	client, err := metadata.NewForConfig(config)
	if err != nil {
		d.noteError("secrets.json", err)
		return
	}
	list, err := client.Resource(v1.SchemeGroupVersion.WithResource("secrets")).Namespace(c.Namespace()).List(ctx, metav1.ListOptions{})
	if err != nil {
		d.add("secrets.json", nil, err)
		return
	}
	names := []string{}
	for _, s := range list.Items {
		names = append(names, s.Name)
	}
	d.add("secrets.json", names, nil)
}

// archive adds errors.txt if needed, closes the archive, and returns its bytes and the number of
// files.
func (d *dump) archive() ([]byte, int, error) {
	if len(d.errs) > 0 {
		d.write("errors.txt", []byte(strings.Join(d.errs, "")))
	}
	if err := errors.Join(d.files.Close(), d.packed.Close()); err != nil {
		return nil, 0, fmt.Errorf("pack: %w", err)
	}
	return d.out.Bytes(), d.count, nil
}

// masked returns the JSON in text, indented and with its secrets masked.
func masked(text []byte) ([]byte, error) {
	var value any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		return nil, fmt.Errorf("mask secrets: %w", err)
	}
	var out bytes.Buffer
	err := output.WriteJSON(&out, newMasker().mask("", value))
	return out.Bytes(), err
}
