package advice

import (
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Kubectl returns "kubectl -n NAMESPACE" for the installation's namespace, as the start of a
// suggested command.
func Kubectl(obs observed.State) string { return shell.Command("kubectl -n %s", obs.Namespace) }

// EditService returns the command that edits a Service.
func EditService(svc *v1.Service) string {
	return shell.Command("kubectl -n %s edit service %s", svc.Namespace, svc.Name)
}

// ConfigMap returns "the ConfigMap NAMESPACE/NAME" for the user's configuration, for use in
// messages.
func ConfigMap(obs observed.State) string {
	return "the ConfigMap " + obs.Namespace + "/" + config.UserConfigMap
}

// helmRelease returns NAMESPACE/NAME of the Helm release that owns the user's ConfigMap, or "" if
// none does.
func helmRelease(obs observed.State) string {
	name := obs.Written.Value.Annotation("meta.helm.sh/release-name")
	if name == "" {
		return ""
	}
	return obs.Written.Value.Annotation("meta.helm.sh/release-namespace") + "/" + name
}

// ConfigSource describes where the user should change the configuration: in the Helm values if Helm
// owns the ConfigMap, and otherwise in the ConfigMap. Editing a ConfigMap that Helm 4 has applied
// makes the next upgrade or rollback fail with a conflict.
func ConfigSource(obs observed.State) string {
	if release := helmRelease(obs); release != "" {
		return "the values of the Helm release " + release
	}
	return ConfigMap(obs)
}

// EditConfiguration returns the instruction for changing the configuration, with Helm or with
// kubectl edit.
func EditConfiguration(obs observed.State) string {
	if helmRelease(obs) != "" {
		return "edit config in " + ConfigSource(obs) + ", and run helm upgrade"
	}
	return Kubectl(obs) + " edit configmap " + config.UserConfigMap
}

// ControllerLog returns the kubectl command that prints the controller's log.
func ControllerLog(obs observed.State) string {
	return Kubectl(obs) + " logs -l " + config.LabelName + "=" + config.ControllerName
}

// AnnouncerLog returns the kubectl command that prints the log of the announcer on node.
func AnnouncerLog(obs observed.State, node string) string {
	pod := "POD"
	for _, p := range obs.PodsOf(config.AnnouncerName) {
		if p.Spec.NodeName == node {
			pod = p.Name
		}
	}
	return Kubectl(obs) + " logs " + shell.Quote(pod) + " -c " + config.AnnouncerName
}

// SeeSessions returns the advice to inspect the BGP sessions of node.
func SeeSessions(node string) string {
	return "kubectl baremetal bgp --node " + shell.Quote(node) + " shows the sessions; docs/bgp.md#looking-at-sessions has the remedies"
}

// BGPTroubleshooting is the section of the manual about failing requests with BGP.
const BGPTroubleshooting = "docs/bgp.md#if-requests-fail"
