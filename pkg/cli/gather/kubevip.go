package gather

import (
	"slices"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"
)

// servesOnlyControlPlane reports whether c runs kube-vip for the control plane's IP, and not for
// Services. It returns false if a file, a ConfigMap or a Secret could turn Services on.
func servesOnlyControlPlane(c v1.Container) bool {
	hasFlag := func(name string) bool {
		return slices.ContainsFunc(slices.Concat(c.Command, c.Args), func(arg string) bool {
			flag, value, _ := strings.Cut(arg, "=")
			return flag == name && value != "false"
		})
	}
	env := map[string]v1.EnvVar{}
	for _, e := range c.Env {
		env[e.Name] = e
	}
	isOn := func(name string) bool {
		on, _ := strconv.ParseBool(env[name].Value) // a missing variable is off
		return on
	}
	services, isSet := env["svc_enable"]
	_, namesFile := env["config_file"]
	setElsewhere := services.ValueFrom != nil || (!isSet && len(c.EnvFrom) > 0) || namesFile || hasFlag("--config-file")
	mayServeServices := isOn("svc_enable") || hasFlag("--services") || setElsewhere
	return (isOn("cp_enable") || hasFlag("--controlplane")) && !mayServeServices
}
