package kube

import (
	"context"
	"math/rand/v2"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// maxRelistDelay is the period over which announcers spread their relists after an outage. Together
// with the longest backoff, it is less than a minute.
const maxRelistDelay = 30 * time.Second

// timeoutTolerance is how early a watch may end, and still count as timed out. The API server
// measures the timeout, and its clock may run faster: NTP slews by up to 0.3 s in ten minutes.
const timeoutTolerance = time.Second

// relister forces a relist after an API server outage, by cancelling the resumed watch. The outage
// may have been an etcd restore. The API server then accepts the old resourceVersion, but sends no
// events for the changes that were rolled back. Comparing resourceVersions would not reveal a
// restore either, once the restored cluster has caught up.
//
// Because client-go hides many errors by retrying, any watch that closes before its timeout counts
// as an outage. The resumed watch continues until the relist, so no events are delayed.
//
// A relister covers one list and the watches that follow it. It needs no mutex, because the
// reflector makes one request at a time.
type relister struct {
	endWatch context.CancelFunc
	deadline time.Time   // when the latest watch should time out; zero before the first watch
	timer    *time.Timer // nil if no relist is scheduled
}

// noteList is called before each list request. It clears the previous watch's deadline, so that the
// early end of that watch is not mistaken for an outage. This matters with an old etcd, where the
// API server accepts a streaming list and then sends an error as its only event.
func (r *relister) noteList() { r.deadline = time.Time{} }

// noteWatch records the result of a watch request sent at began. If the request resumes a watch
// that closed before its timeout, which suggests an outage, noteWatch schedules a relist after a
// random delay. A failure to resume cancels the scheduled relist.
func (r *relister) noteWatch(o metav1.ListOptions, began time.Time, err error) {
	resumes := o.SendInitialEvents == nil
	if !resumes && err != nil {
		return // the reflector tries again, or lists instead
	}
	interrupted := resumes && began.Before(r.deadline)
	r.deadline = began.Add(time.Duration(*o.TimeoutSeconds)*time.Second - timeoutTolerance)
	switch {
	case err != nil:
		r.stop() // the random delay must start when the outage is over
	case interrupted && r.timer == nil:
		r.timer = time.AfterFunc(rand.N(maxRelistDelay), r.endWatch)
	}
}

// stop cancels the scheduled relist, if any.
func (r *relister) stop() {
	if r.timer != nil {
		r.timer.Stop()
		r.timer = nil
	}
}
