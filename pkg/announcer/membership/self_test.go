package membership

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestPromotionWaitsUntilTheNodeIsHeard(t *testing.T) {
	for _, behind := range []plan.Standing{{Settling: true}, {Stale: true}} {
		synctest.Test(t, func(t *testing.T) {
			v := newView("a")
			promote := func(when string, want plan.Standing) {
				t.Helper()
				v.publish(State{})
				if got := v.members()[0].Standing; got != want {
					t.Errorf("%s: %+v, want %+v", when, got, want)
				}
				time.Sleep(time.Second)
			}
			v.publish(State{Standing: behind})
			promote("alone", plan.Standing{})

			v.join(node("b", metadata{life: 1}))
			v.publish(State{Standing: behind})
			promote("without an answer", behind)
			v.answered("b", time.Now().Add(-2*time.Second))
			promote("after the answer to an earlier ping", behind)
			if !v.answered("b", time.Now()) {
				t.Error("the awaited answer causes no kick")
			}
			promote("after an answer", plan.Standing{})
			if v.answered("b", time.Now().Add(-time.Millisecond)) {
				t.Error("an answer causes a kick at rest")
			}

			v.publish(State{Standing: behind})
			promote("the next time", behind)
			time.Sleep(unheardAtMost)
			promote("if no answer ever comes", plan.Standing{})
		})
	}
}
