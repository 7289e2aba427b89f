package decide

import "slices"

// A Pod is a ready pod on a dead node.
type Pod struct {
	Replicated bool      // a ReplicaSet or a DaemonSet controls it
	Daemon     bool      // a DaemonSet controls it
	Services   []Service // every Service that selects it, ours or not
}

// A Service is a Service that would lose an endpoint if a pod were marked not ready.
type Service struct {
	Name      string
	Covered   bool // nodes.markPodsOf includes it
	NodeLocal bool // its clients reach only the pods on their own node
	Choice    Choice
	ReadyOn   []string // the nodes of its ready endpoints
}

// WantsMarks reports whether s can be a reason to mark its pods on dead nodes not ready, because
// the configuration covers it or it opts in.
func (s Service) WantsMarks() bool { return s.Covered || s.Choice == OptIn }

// needsMarkFor reports whether s is a reason to mark p. Marking a DaemonSet's pod helps no client of
// a node-local Service, and if the node has only paused, its own clients lose their only endpoint.
func (p Pod) needsMarkFor(s Service) bool {
	if p.Daemon && s.NodeLocal {
		return s.Choice == OptIn
	}
	return s.WantsMarks()
}

// Choice is a Service's annotated preference for marking its pods not ready.
type Choice int

// The values of Choice.
const (
	Default Choice = iota // mark pods of ReplicaSets and DaemonSets, if the Service is covered
	OptIn                 // mark all pods; valid on any Service
	OptOut                // mark no pods; valid on any Service
)

// An Action is either Mark or the reason why a pod is left ready.
type Action string

// The values of Action.
const (
	Mark          Action = "Mark"
	NotServed     Action = "NotServed"     // none of its Services is a reason to mark it
	OptedOut      Action = "OptedOut"      // one of its Services forbids it
	NotReplicated Action = "NotReplicated" // no ReplicaSet or DaemonSet controls it, and no Service opts in
	LastEndpoint  Action = "LastEndpoint"  // one of its Services has no ready endpoint on a living node
)

// ForPod decides whether to mark p not ready, given the set of nodes that seem dead. It also
// returns the name of the Service that prevents the mark, if any.
func ForPod(p Pod, down map[string]bool) (Action, string) {
	if !slices.ContainsFunc(p.Services, p.needsMarkFor) {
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
