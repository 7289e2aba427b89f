package cluster

import (
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// Names returns the possible meanings of a command-line argument: the argument itself and, if it
// has the form NAME or service/NAME, also NAMESPACE/NAME in the current namespace. Since Kubernetes
// 1.36, a Service's name may begin with a digit.
func (c *Cluster) Names(question string) []string {
	kind, name, typed := strings.Cut(question, "/")
	if !typed {
		kind, name = "service", question
	}
	if !isServiceKind(kind) || len(validation.IsDNS1123Label(name)) > 0 {
		return []string{question}
	}
	return []string{question, c.currentNamespace() + "/" + name}
}

func isServiceKind(word string) bool { return word == "service" || word == "services" || word == "svc" }
