package lab

import (
	"context"
	"fmt"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// runContainers is RunPods for nodes with kubelets.
func (l *Lab) runContainers(ctx context.Context, namespace, app string, nodes []string) ([]Pod, error) {
	var pods []Pod
	for _, node := range nodes {
		made, err := l.client.CoreV1().Pods(namespace).Create(ctx, containerObject(app, node), metav1.CreateOptions{})
		if err != nil {
			return pods, fmt.Errorf("run a pod of %s/%s on %s: %w", namespace, app, node, err)
		}
		pods = append(pods, Pod{Namespace: namespace, Name: made.Name, Node: node})
	}
	for i := range pods {
		if err := l.waitContainer(ctx, &pods[i]); err != nil {
			return pods, err
		}
	}
	return pods, nil
}

// waitContainer waits until a pod is ready, and notes its addresses.
func (l *Lab) waitContainer(ctx context.Context, p *Pod) error {
	return poll(ctx, fmt.Sprintf("pod %s/%s to be ready", p.Namespace, p.Name), func() (bool, error) {
		now, err := l.client.CoreV1().Pods(p.Namespace).Get(ctx, p.Name, metav1.GetOptions{})
		if err != nil || !PodReady(now) {
			return false, err
		}
		for _, ip := range now.Status.PodIPs {
			a, err := netip.ParseAddr(ip.IP)
			if err != nil {
				return false, err
			}
			if a.Is4() {
				p.IPv4 = a
			} else {
				p.IPv6 = a
			}
		}
		return true, nil
	})
}

// PodReady says whether a pod is ready to serve.
func PodReady(pod *corev1.Pod) bool {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady {
			return c.Status == corev1.ConditionTrue
		}
	}
	return false
}

// containerObject is a pod as podObject makes it, with an image.
func containerObject(app, node string) *corev1.Pod {
	pod := podObject(app, node)
	pod.Spec.DNSPolicy = corev1.DNSDefault // there is no DNS
	now := int64(0)
	pod.Spec.TerminationGracePeriodSeconds = &now
	c := &pod.Spec.Containers[0]
	c.Image = PodImage
	c.Args = []string{"pod"}
	c.Env = []corev1.EnvVar{{Name: "NODE_NAME", ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "spec.nodeName"}}}}
	c.ReadinessProbe = &corev1.Probe{
		ProbeHandler:  corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: "/", Port: intstr.FromInt32(PodHTTPPort)}},
		PeriodSeconds: 1,
	}
	c.SecurityContext = &corev1.SecurityContext{Capabilities: &corev1.Capabilities{Add: []corev1.Capability{"NET_ADMIN"}}} // for a long queue of datagrams
	return pod
}
