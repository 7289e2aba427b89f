package kube

import (
	"context"
	"math/rand/v2"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// maxRelistDelay is the time over which announcers list again after an outage. With the
// longest backoff before it, that takes less than a minute.
const maxRelistDelay = 30 * time.Second

// timeoutTolerance is how early a watch may end, and still count as timed out. The API server
// measures the timeout, and its clock may run faster: NTP slews by up to 0.3 s in ten minutes.
const timeoutTolerance = time.Second

// relister ends a watch that was resumed after an outage of the API server, so that all is
// listed again. The outage may have been a restore of etcd. The API server then accepts the
// old resourceVersion, and never says what the restore has undone. Comparing versions would
// not show that either, once the restored cluster has caught up.
//
// The sign of an outage is a watch that ends before its timeout, because client-go hides many
// errors by retries. The resumed watch goes on until the list, so nothing waits for that.
//
// A relister serves one list and its watches. The reflector makes one request at a time.
type relister struct {
	endWatch context.CancelFunc
	deadline time.Time   // of the last watch since the list; zero before the first
	timer    *time.Timer // nil: no list is planned
}

// noteList forgets the watch before a list. With an old etcd, the API server accepts a request
// for a streamed list, and then sends an error as its only event. That is no outage.
func (r *relister) noteList() { r.deadline = time.Time{} }

// noteWatch takes the outcome of a request for a watch that began at a time.
func (r *relister) noteWatch(o metav1.ListOptions, began time.Time, err error) {
	resumes := o.SendInitialEvents == nil
	if !resumes && err != nil {
		return // the reflector tries again, or lists instead
	}
	interrupted := resumes && began.Before(r.deadline)
	r.deadline = began.Add(time.Duration(*o.TimeoutSeconds)*time.Second - timeoutTolerance)
	switch {
	case err != nil:
		r.stop() // the lists are spread from the end of the outage on
	case interrupted && r.timer == nil:
		r.timer = time.AfterFunc(rand.N(maxRelistDelay), r.endWatch)
	}
}

// stop cancels the planned list.
func (r *relister) stop() {
	if r.timer != nil {
		r.timer.Stop()
		r.timer = nil
	}
}
