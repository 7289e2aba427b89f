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
	Covered bool // nodes.markPodsOf includes it: by default, it has an address of ours
	Choice  Choice
	ReadyOn []string // the nodes of its ready endpoints
}

// WantsMarks tells whether the Service is a reason to mark pods.
func (s Service) WantsMarks() bool { return s.Covered || s.Choice == OptIn }

// Choice is what a Service says about marking its pods.
type Choice int

// The choices.
const (
	Default Choice = iota // pods of ReplicaSets and DaemonSets, if the Service is covered
	OptIn                 // all pods; counts on any Service
	OptOut                // none; counts on any Service
)

// An Action says whether a pod is marked, or why not.
type Action string

// The actions.
const (
	Mark          Action = "Mark"
	NotServed     Action = "NotServed"     // none of its Services is covered or opts in
	OptedOut      Action = "OptedOut"      // one of its Services forbids it
	NotReplicated Action = "NotReplicated" // and none of its Services opts in
	LastEndpoint  Action = "LastEndpoint"  // one of its Services has no ready endpoint on a living node
)

// ForPod decides about a pod, given the nodes that seem dead. It also returns the
// name of the Service that prevents a mark, if one does.
func ForPod(p Pod, down map[string]bool) (Action, string) {
	if !slices.ContainsFunc(p.Services, Service.WantsMarks) {
		return NotServed, ""
	}
	if i := slices.IndexFunc(p.Services, func(s Service) bool { return s.Choice == OptOut }); i >= 0 {
		return OptedOut, p.Services[i].Name
	}
	if !p.Replicated && !slices.ContainsFunc(p.Services, func(s Service) bool { return s.Choice == OptIn }) {
		return NotReplicated, ""
	}
	for _, s := range p.Services {
		if !slices.ContainsFunc(s.ReadyOn, func(node string) bool { return !down[node] }) {
			return LastEndpoint, s.Name
		}
	}
	return Mark, ""
}
