package dump

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
)

const (
	logLines            = 5000 // per container
	logsPerProgressLine = 25

	// More requests would queue for over a second at the client's rate limit, which counts towards
	// their timeout.
	maxConcurrentLogs = 32
)

// containerLog identifies the log of a container's current or previous run.
type containerLog struct {
	pod, container string
	previous       bool
}

func (l containerLog) file() string {
	if l.previous {
		return fmt.Sprintf("logs/%s-%s-previous.log", l.pod, l.container)
	}
	return fmt.Sprintf("logs/%s-%s.log", l.pod, l.container)
}

// logsOf lists the log of each container, and the previous log of each restarted container.
func logsOf(pods []v1.Pod) (logs []containerLog) {
	for _, p := range pods {
		// The FRR sidecar is an init container.
		for _, status := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
			logs = append(logs, containerLog{pod: p.Name, container: status.Name})
			if status.RestartCount > 0 {
				logs = append(logs, containerLog{pod: p.Name, container: status.Name, previous: true})
			}
		}
	}
	return logs
}

// logs adds the controller and announcer pods to the archive, with the last lines of their logs.
func (d *dump) logs(ctx context.Context, client kubeclient.Client, namespace string, idleTimeout time.Duration) {
	api := client.CoreV1().Pods(namespace)
	pods, err := api.List(ctx, metav1.ListOptions{LabelSelector: "app.kubernetes.io/name in (announcer, ccm-baremetal)"})
	d.add("pods.json", pods, err)
	if err != nil {
		return
	}
	// Masking more logs than there are CPUs would starve other requests until they time out.
	var reading, masking errgroup.Group
	reading.SetLimit(maxConcurrentLogs)
	masking.SetLimit(runtime.GOMAXPROCS(0))
	var done atomic.Int64
	logs := logsOf(pods.Items)
	for _, l := range logs {
		reading.Go(func() error {
			request := api.GetLogs(l.pod, &v1.PodLogOptions{Container: l.container, Previous: l.previous, TailLines: new(int64(logLines))})
			text, err := cluster.ReadAll(cluster.OpenWithIdleTimeout(ctx, idleTimeout, request.Stream))
			masking.Go(func() error {
				if ctx.Err() != nil {
					return nil // there will be no archive
				}
				d.log(l.file(), text, err)
				if n := done.Add(1); n%logsPerProgressLine == 0 {
					d.progressf("logs: %d of %d", n, len(logs))
				}
				return nil
			})
			return nil
		})
	}
	_ = reading.Wait() // errors.txt has the errors
	_ = masking.Wait()
}

// log writes text to the archive, with secrets masked. If err is not nil, it records the error
// instead.
func (d *dump) log(name string, text []byte, err error) {
	if err != nil {
		d.noteError(name, err)
		return
	}
	d.write(name, []byte(maskText(string(text))))
}
