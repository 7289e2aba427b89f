package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
)

// RunDaemonSet runs a pod of app on every node, and returns when all are Ready. Unlike the pods of
// RunPods, these pods are marked not ready by the controller when their node dies.
func (l *Lab) RunDaemonSet(ctx context.Context, namespace, app string) error {
	if err := l.ensureNamespace(ctx, namespace); err != nil {
		return err
	}
	pod := podObject(app, "")
	pod.Spec.ReadinessGates = nil
	pod.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "NODE_NAME", ValueFrom: &corev1.EnvVarSource{
		FieldRef: &corev1.ObjectFieldSelector{FieldPath: "spec.nodeName"},
	}}}
	_, err := l.client.AppsV1().DaemonSets(namespace).Create(ctx, &appsv1.DaemonSet{
		ObjectMeta: metav1.ObjectMeta{Name: app},
		Spec: appsv1.DaemonSetSpec{
			Selector: &metav1.LabelSelector{MatchLabels: pod.Labels},
			Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: pod.Labels}, Spec: pod.Spec},
		},
	}, metav1.CreateOptions{})
	if err != nil {
		return fmt.Errorf("create daemonset %s/%s: %w", namespace, app, err)
	}
	for _, n := range l.Nodes() {
		if _, err := l.WaitPodReady(ctx, namespace, app, n.Name, true); err != nil {
			return err
		}
	}
	return nil
}

// WaitPodReady waits until the Ready condition of app's pod on node equals ready, and returns the
// condition's reason.
func (l *Lab) WaitPodReady(ctx context.Context, namespace, app, node string, ready bool) (reason string, err error) {
	var last error // the API server may be down
	err = poll(ctx, fmt.Sprintf("a pod of %s/%s on %s to be ready=%v", namespace, app, node, ready), func() (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		var pods *corev1.PodList
		pods, last = l.client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: AppLabel + "=" + app, FieldSelector: "spec.nodeName=" + node})
		for i := 0; last == nil && i < len(pods.Items); i++ {
			for _, c := range pods.Items[i].Status.Conditions {
				if c.Type == corev1.PodReady && c.Status == conditionStatus(ready) {
					reason = c.Reason
					return true, nil
				}
			}
		}
		return false, nil
	})
	return reason, errors.Join(err, last)
}

// PauseNode freezes a node as a hypervisor does, until resume is called. Its interfaces stay up but
// pass no traffic, and its kubelet and announcer do not run.
func (l *Lab) PauseNode(ctx context.Context, node string) (resume func() error, err error) {
	if err := l.CutSilently(ctx, node); err != nil {
		return nil, err
	}
	inside, err := processesIn(l.namespace(node))
	if err != nil {
		return nil, err
	}
	resume = func() error { return errors.Join(l.Heal(ctx, node), signalAll(inside, syscall.SIGCONT)) }
	return resume, signalAll(inside, syscall.SIGSTOP)
}

// PauseKubelet freezes only the kubelet of a node, and never resumes it.
func (l *Lab) PauseKubelet(node string) error {
	kubelet, err := l.find(node, l.state.Binaries["kubelet"])
	if err != nil {
		return err
	}
	return kubelet.Pause()
}

// Visitors starts the client that the manual's failover figures are measured with: 50 requests a
// second, each on a new connection and with a one-second timeout.
func (l *Lab) Visitors(url string) *observe.Series {
	return l.Connects(Client, url, 20*time.Millisecond, time.Second)
}

// PatientVisitors is like Visitors, with a ten-second timeout, which exceeds HTTPClient's default.
func (l *Lab) PatientVisitors(url string) *observe.Series {
	client := l.HTTPClient(Client)
	client.Timeout = 10 * time.Second
	return observe.Repeat(20*time.Millisecond, client.Timeout, func(context.Context) error {
		response, err := client.Get(url)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, response.Body)
		return errors.Join(err, response.Body.Close())
	})
}

// WaitSteady waits until 40 consecutive requests succeed, which shows that kube-proxy no longer
// picks a dead pod.
func (l *Lab) WaitSteady(ctx context.Context, url string) error {
	var last error
	err := poll(ctx, "a row of answers from "+url, func() (bool, error) {
		for row := range 40 {
			request, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			_, err := l.Get(request, Client, url)
			cancel()
			if err != nil {
				last = fmt.Errorf("after %d answers: %w", row, err)
				return false, nil
			}
		}
		return true, nil
	})
	if err != nil {
		return errors.Join(err, last)
	}
	return nil
}
