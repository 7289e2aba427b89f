package decide

import "slices"

// A Pod is a ready pod on a dead machine.
type Pod struct {
	Replicated bool      // a ReplicaSet or a DaemonSet controls it
	Services   []Service // all that select it, ours or not
}

// A Service is what a mark would affect.
type Service struct {
	Name    string
	Served  bool // it has an address of ours
	Choice  Choice
	ReadyOn []string // the nodes of its ready endpoints
}

// Choice is what a Service says about marking its pods.
type Choice int

// The choices.
const (
	Default Choice = iota // pods of ReplicaSets and DaemonSets
	OptIn                 // all pods; counts only on Services that we serve
	OptOut                // none; counts on any Service
)

// An Action says whether a pod is marked, or why not.
type Action string

// The actions.
const (
	Mark          Action = "Mark"
	NotServed     Action = "NotServed"     // no Service of ours selects it
	OptedOut      Action = "OptedOut"      // one of its Services forbids it
	NotReplicated Action = "NotReplicated" // and no Service of ours opts in
	LastEndpoint  Action = "LastEndpoint"  // one of its Services has no ready endpoint on a living node
)

// ForPod decides about a pod, given the nodes that seem dead. It also returns the
// name of the Service that prevents a mark, if one does.
func ForPod(p Pod, down map[string]bool) (Action, string) {
	served, eligible := false, p.Replicated
	for _, s := range p.Services {
		served = served || s.Served
		eligible = eligible || s.Served && s.Choice == OptIn
	}
	if !served {
		return NotServed, ""
	}
	if i := slices.IndexFunc(p.Services, func(s Service) bool { return s.Choice == OptOut }); i >= 0 {
		return OptedOut, p.Services[i].Name
	}
	if !eligible {
		return NotReplicated, ""
	}
	for _, s := range p.Services {
		if !slices.ContainsFunc(s.ReadyOn, func(node string) bool { return !down[node] }) {
			return LastEndpoint, s.Name
		}
	}
	return Mark, ""
}
