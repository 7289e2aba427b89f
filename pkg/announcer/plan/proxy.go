package plan

import "slices"

// ProxyState is the observed state of kube-proxy's health port on a node. It is empty if
// kube-proxy has never responded, if another program has responded since, or if dataPathCheck is off.
// Changing a value is an API change.
type ProxyState string

// The values of ProxyState.
const (
	ProxyAnswers ProxyState = "Answers" // the port responds, whether healthy or not
	ProxyEnded   ProxyState = "Ended"   // the port used to respond, and now refuses connections
)

// ReplacementHasProxy reports whether another node with a running kube-proxy could take over any
// address that s.Node could serve. verdicts must be the election results for s.
func ReplacementHasProxy(s Snapshot, verdicts []Verdict) bool {
	withProxy := MemberNames(s.Members, func(m *Member) bool { return m.Proxy == ProxyAnswers && !m.Away && m.Name != s.Node })
	if len(withProxy) == 0 {
		return false
	}
	for in := range newView(s, 0).ingresses(verdicts, nil) {
		if slices.ContainsFunc(in.nodes, func(name string) bool { return withProxy[name] }) {
			return true
		}
	}
	return false
}
