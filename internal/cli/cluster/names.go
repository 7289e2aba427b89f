package cluster

import (
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// Names returns what a question may mean: a Service by its name alone or as
// kubectl takes it, service/NAME, is in the namespace of -n or of the context.
// Since Kubernetes 1.36 its name may begin with a digit.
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
