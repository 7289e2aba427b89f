package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/yaml"
)

// All nodes share the machine's kernel and most of its files. This file adapts the pods of a real
// CNI so that each changes only its own node, and rejects a manifest that asks for more.

// nodeCapabilities are the capabilities that a CNI's containers may have. An agent needs
// SYS_ADMIN for BPF, and to enter the network namespaces of pods.
var nodeCapabilities = []corev1.Capability{
	"CHOWN", "DAC_OVERRIDE", "FOWNER", "IPC_LOCK", "KILL", "NET_ADMIN", "NET_RAW", "SETGID", "SETUID", "SYS_ADMIN",
}

// A hostMount shows a directory of the node in a container.
type hostMount struct {
	from, to string
	writable bool
}

// A confinement describes how the pods of a CNI run in the lab.
type confinement struct {
	adapt     func(*corev1.PodSpec) // removes the CNI's defaults that would act on the machine
	nodePaths []string              // the host paths that a pod may mount; each node has its own copy of them
	mounts    []hostMount           // replace the images
	programs  string                // the directories that come first in PATH
}

// apply returns the objects of a manifest, with every pod confined, and with mounts in place of its
// images.
func (c confinement) apply(rendered string) (string, error) {
	var out strings.Builder
	decoder := yaml.NewYAMLToJSONDecoder(strings.NewReader(rendered))
	for {
		var object map[string]any
		err := decoder.Decode(&object)
		if errors.Is(err, io.EOF) {
			return out.String(), nil
		}
		if err != nil {
			return "", err
		}
		if object == nil { // a template that has rendered only comments
			continue
		}
		if err := c.applyToObject(object); err != nil {
			return "", fmt.Errorf("%s %s: %w", object["kind"], (&unstructured.Unstructured{Object: object}).GetName(), err)
		}
		text, err := json.Marshal(object)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&out, "---\n%s\n", text)
	}
}

func (c confinement) applyToObject(object map[string]any) error {
	switch object["kind"] {
	case "Namespace", "ServiceAccount", "ConfigMap", "Secret", "Service", "Role", "RoleBinding", "ClusterRole", "ClusterRoleBinding",
		"CustomResourceDefinition", "PodDisruptionBudget":
		return nil
	case "DaemonSet", "Deployment":
	default:
		return errors.New("the lab cannot check this kind")
	}
	path := []string{"spec", "template", "spec"}
	fields, _, err := unstructured.NestedMap(object, path...)
	if err != nil {
		return err
	}
	var pod corev1.PodSpec
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &pod); err != nil {
		return err
	}
	c.adapt(&pod)
	if err := checkConfined(&pod, c.nodePaths); err != nil {
		return err
	}
	replaceImages(&pod, c.mounts, c.programs)
	fields, err = runtime.DefaultUnstructuredConverter.ToUnstructured(&pod)
	if err != nil {
		return err
	}
	return unstructured.SetNestedMap(object, fields, path...)
}

func containersOf(pod *corev1.PodSpec) (all []*corev1.Container) {
	for _, list := range [][]corev1.Container{pod.InitContainers, pod.Containers} {
		for i := range list {
			all = append(all, &list[i])
		}
	}
	return all
}

// checkConfined returns an error for everything by which the pod could change the machine.
func checkConfined(pod *corev1.PodSpec, nodePaths []string) error {
	var errs []error
	if pod.HostPID {
		errs = append(errs, errors.New("hostPID leads to the node's view of the machine's files"))
	}
	for _, v := range pod.Volumes {
		if v.HostPath != nil && !slices.Contains(nodePaths, v.HostPath.Path) {
			errs = append(errs, fmt.Errorf("the host path %s is not the node's own", v.HostPath.Path))
		}
	}
	for _, c := range containersOf(pod) {
		security := c.SecurityContext
		if security == nil {
			continue
		}
		if security.Privileged != nil && *security.Privileged {
			errs = append(errs, fmt.Errorf("%s is privileged, so it can write to /proc/sys", c.Name))
		}
		if security.Capabilities == nil {
			continue
		}
		for _, added := range security.Capabilities.Add {
			if !slices.Contains(nodeCapabilities, added) {
				errs = append(errs, fmt.Errorf("%s has the capability %s", c.Name, added))
			}
		}
	}
	return errors.Join(errs...)
}

// replaceImages makes the pod's containers run the programs in mounts.
func replaceImages(pod *corev1.PodSpec, mounts []hostMount, programs string) {
	for _, c := range containersOf(pod) {
		c.Image = PodImage
		c.Env = append(c.Env, corev1.EnvVar{Name: "PATH", Value: programs + ":/usr/sbin:/usr/bin"})
	}
	for i, m := range mounts {
		name := fmt.Sprint("lab-", i)
		pod.Volumes = append(pod.Volumes, hostVolume(name, m.from))
		for _, c := range containersOf(pod) {
			c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: m.to, ReadOnly: !m.writable})
		}
	}
}

func hostVolume(name, path string) corev1.Volume {
	return corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: path}}}
}

// systemMounts returns read-only mounts for the machine's paths, at the same place in a container. It
// omits missing paths, because only some architectures have /lib64.
func systemMounts(paths ...string) (mounts []hostMount) {
	for _, path := range paths {
		if _, err := os.Stat(path); err == nil {
			mounts = append(mounts, hostMount{from: path, to: path})
		}
	}
	return mounts
}
