package migrate

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// kubeVIPWorkload is one installation of kube-vip: a pod, a DaemonSet or chart values.
type kubeVIPWorkload struct {
	env    *object
	values *object // the Helm values; nil for a manifest
	spec   *object // has nodeSelector and affinity; nil for a single pod
}

// kubeVIPVariables are the prefixes by which kube-vip's environment is recognized.
var kubeVIPVariables = []string{"vip_", "bgp_", "svc_enable", "svc_election", "cp_enable"}

// kubeVIPConfigFileKeys name a file with further settings. Other programs have these keys too.
var kubeVIPConfigFileKeys = []string{"config_file", "--config-file"}

// kubeVIPChartDefaults are the variables that kube-vip's chart turns on.
var kubeVIPChartDefaults = []string{"vip_arp", "svc_enable"}

func (im *importer) kubeVIPWorkloads() []kubeVIPWorkload {
	var out []kubeVIPWorkload
	for _, o := range im.objects {
		env := o.settings("env", kubeVIPVariables...)
		if env == nil && o.hasKubeVIPImage() {
			env = o.settings("env", kubeVIPConfigFileKeys...)
		}
		if env == nil {
			continue
		}
		o.containsConfig = true
		w := kubeVIPWorkload{env: env}
		if o.kind != "Pod" {
			w.spec = im.object(o.source, o.path+o.separator+"spec.template.spec", "pod", o.podSpec())
		}
		out = append(out, w)
	}
	for _, o := range im.bare {
		if o.schema == "env" {
			out = append(out, kubeVIPWorkload{env: o.object("env").as("env"), values: o, spec: o})
		}
	}
	return out
}

// hasKubeVIPImage reports whether a container of workload o runs an image named like kube-vip's.
func (o *object) hasKubeVIPImage() bool {
	return slices.ContainsFunc(itemsUnder(o.podSpec(), "containers"), func(container *yaml.Node) bool {
		return strings.HasPrefix(path.Base(scalarUnder(container, "image")), "kube-vip")
	})
}

// configFileKey returns the variable or flag that names w's configuration file, or "".
func (w kubeVIPWorkload) configFileKey() string {
	for _, name := range kubeVIPConfigFileKeys {
		if _, value := w.env.pair(name); value != nil && !isEmptyOrFalse(value) {
			return name
		}
	}
	return ""
}

// fileMayServeServices reports whether w has a configuration file, and no svc_enable that overrides it.
func (w kubeVIPWorkload) fileMayServeServices() bool {
	key, _ := w.env.pair("svc_enable")
	return key == nil && w.configFileKey() != ""
}

// on reports whether the boolean variable or flag name is enabled, taking the chart's defaults into
// account. A variable set by valueFrom counts as enabled.
func (w kubeVIPWorkload) on(name string) bool {
	key, value := w.env.pair(name)
	switch {
	case key == nil:
		return w.values != nil && slices.Contains(kubeVIPChartDefaults, name)
	case value.Kind == yaml.MappingNode:
		return true
	}
	return w.env.flag(name)
}

func (w kubeVIPWorkload) servesServices() bool { return w.on("svc_enable") || w.on("--services") }

func (w kubeVIPWorkload) servesControlPlane() bool {
	return w.on("cp_enable") || w.on("--controlplane")
}

// kubeVIPClass is the default of kube-vip's lb_class_name.
const kubeVIPClass = "kube-vip.io/kube-vip-class"

// class returns the loadBalancerClass that w serves.
func (w kubeVIPWorkload) class() string {
	return cmp.Or(scalarUnder(w.env.node, "lb_class_name"), scalarUnder(w.env.node, "--lbClassName"), kubeVIPClass)
}

// classes returns the loadBalancerClass that w serves, and "" if it also serves the Services without
// a class.
func (w kubeVIPWorkload) classes() []string {
	if w.on("lb_class_only") {
		return []string{w.class()}
	}
	return []string{w.class(), ""}
}

// sameSettings reports whether w and other differ only in variables that the import ignores, such
// as the vip_nodename of a static pod.
func (w kubeVIPWorkload) sameSettings(other kubeVIPWorkload) bool {
	relevant := func(env *object) map[string]*yaml.Node {
		out := compared(env.node)
		for name, value := range out {
			if k, _ := lookupKey(env.schema, name); k.fate == needless {
				delete(out, name)
			} else if field := under(under(value, "fieldRef"), "fieldPath"); field != nil {
				out[name] = field // the API server adds an apiVersion that the pod's file lacks
			}
		}
		return out
	}
	return w.servesControlPlane() == other.servesControlPlane() && maps.EqualFunc(relevant(w.env), relevant(other.env), same)
}

// nodes converts the workload's nodeSelector and required node affinity to ORed label selectors.
// Nil selects all nodes.
func (w kubeVIPWorkload) nodes() []string {
	if w.spec == nil {
		return nil
	}
	spec := *w.spec
	spec.schema, spec.lenient = "pod", true // report unsupported terms as losses, not errors
	var labels []string
	for key, value := range spec.stringMap("nodeSelector") {
		if key != "kubernetes.io/os" { // the announcer runs only on Linux anyway
			labels = append(labels, key+"="+value)
		}
	}
	slices.Sort(labels)
	terms := spec.object("affinity").object("nodeAffinity").object("requiredDuringSchedulingIgnoredDuringExecution").selectors("nodeSelectorTerms")
	if len(terms) == 0 {
		return listOf(strings.Join(labels, ","))
	}
	for i, term := range terms {
		terms[i] = strings.Join(append(slices.Clone(labels), term), ",")
	}
	return terms
}
