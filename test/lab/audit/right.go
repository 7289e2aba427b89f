package audit

import (
	"net/http"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
)

// A Right is one verb on one resource, as a rule of a role grants it.
type Right struct {
	Namespace string // empty: everywhere
	Group     string
	Resource  string // with its subresource, as "services/status"
	Verb      string
	Names     []string // of the objects; none: all objects
}

// Rights splits a role's rules into single permissions. namespace is the binding's namespace, or
// empty for a ClusterRoleBinding.
func Rights(namespace string, rules []rbacv1.PolicyRule) []Right {
	var all []Right
	for _, rule := range rules {
		for _, group := range rule.APIGroups {
			for _, resource := range rule.Resources {
				for _, verb := range rule.Verbs {
					all = append(all, Right{namespace, group, resource, verb, rule.ResourceNames})
				}
			}
		}
	}
	return all
}

// Rule returns a rule that grants only this right.
func (r Right) Rule() rbacv1.PolicyRule {
	return rbacv1.PolicyRule{
		APIGroups: []string{r.Group}, Resources: []string{r.Resource}, Verbs: []string{r.Verb}, ResourceNames: r.Names,
	}
}

// Kind returns the verb and resource, which the API server names when it denies a request: "patch
// services/status", "get leases.coordination.k8s.io".
func (r Right) Kind() string { return strings.TrimSuffix(r.Verb+" "+r.Resource+"."+r.Group, ".") }

// String is the kind of the right and the names of its objects.
func (r Right) String() string {
	return strings.TrimSpace(r.Kind() + " " + strings.Join(r.Names, ", "))
}

// Covers reports whether request e required this permission, regardless of its outcome.
func (r Right) Covers(e Event) bool {
	return (r.Namespace == "" || r.Namespace == e.Namespace) &&
		r.Group == e.Group && r.Resource == e.object() &&
		(len(r.Names) == 0 || slices.Contains(r.Names, e.Name)) &&
		(r.Verb == e.Verb || r.Verb == "list" && lists(e) || r.Verb == "create" && applies(e))
}

// lists reports whether e is a streaming list. With API servers before 1.34, clients send an
// ordinary list instead.
func lists(e Event) bool {
	return e.Verb == "watch" && strings.Contains(e.URI, "sendInitialEvents=true")
}

// applies reports whether e is a server-side apply that created its object, which requires the
// create permission.
func applies(e Event) bool { return e.Verb == "patch" && e.Code == http.StatusCreated }
