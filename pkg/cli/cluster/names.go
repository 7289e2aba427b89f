package cluster

import (
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// Names returns the possible meanings of a command-line argument: the argument itself and, if it
// has the form NAME or service/NAME, also NAMESPACE/NAME in the current namespace. Since Kubernetes
// 1.36, a Service's name may begin with a digit.
func (c *Cluster) Names(arg string) []string {
	kind, name, typed := strings.Cut(arg, "/")
	if !typed {
		kind, name = "service", arg
	}
	if !isServiceKind(kind) || len(validation.IsDNS1123Label(name)) > 0 {
		return []string{arg}
	}
	return []string{arg, c.currentNamespace() + "/" + name}
}

func isServiceKind(word string) bool { return word == "service" || word == "services" || word == "svc" }
