package diagnose

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
)

// With the policy Cluster, a rule that admits the nodes admits every client. Advice must say so.

var (
	admitsNodes = regexp.MustCompile(`admit (all addresses of the nodes|the nodes' addresses)`)
	allowsPeer  = regexp.MustCompile(`allow n\d too`)
)

func warnsOfEveryClient(text string) bool {
	return strings.Contains(text, "admits every client") && strings.Contains(text, "loadBalancerSourceRanges")
}

func (v verdicts) widensNothingInSilence() error {
	for _, row := range v.rows() {
		do := strings.ReplaceAll(row.Do, advice.LocalWithoutReply, "") // it suggests a change to Cluster
		at := admitsNodes.FindStringIndex(do)
		switch {
		case at == nil && !allowsPeer.MatchString(do):
		case v.Local && warnsOfEveryClient(do):
			return errors.New("the advice has a warning that does not apply to Local")
		case v.Local:
		case !warnsOfEveryClient(do):
			return errors.New("the advice admits every client, and does not say so")
		case at != nil && !strings.Contains(do[:at[0]], "externalTrafficPolicy: Local"):
			return errors.New("the advice does not offer Local first")
		}
	}
	return nil
}

func TestAdviceToChangeToClusterWarnsOfEveryClient(t *testing.T) {
	leftOut := observed.LeftOut{PodNodes: []string{"win1"}, ServedAsCluster: []string{"shop/web"}}
	for _, text := range []string{advice.PodRange, advice.LocalWithoutReply, advice.ForLeftOut(observed.New(healthyCluster(t)), leftOut, "explain")} {
		if !strings.Contains(text, "externalTrafficPolicy: Cluster") || !warnsOfEveryClient(text) {
			t.Errorf("the advice is %q", text)
		}
	}
}
