package l2

import (
	"errors"
	"syscall"
	"time"
)

// notifyDelay is how long the speaker batches newly taken IPs before it notifies the caller.
const notifyDelay = 100 * time.Millisecond

// run is the speaker's event loop, the only goroutine that owns the links and claims. After each
// API call, frame reported by a reader or timer, it performs all work that is due. It returns after
// Close.
func (s *Speaker) run() {
	defer close(s.done)
	timer := time.NewTimer(0)
	defer timer.Stop()
	var due time.Time // when the timer should fire; zero while it is stopped
	for {
		select {
		case <-s.quit:
			for _, l := range s.links {
				l.close(time.Now())
			}
			return
		case call := <-s.calls:
			call()
		case seen := <-s.sightings:
			s.handleSighting(time.Now(), seen)
		case <-s.wake:
		case <-timer.C:
		}
		timer.Stop()
		s.drainSightings()

		now := time.Now()
		stalled := !due.IsZero() && now.Sub(due) > stallThreshold
		if stalled {
			for _, l := range s.links {
				l.delayAfterStall(now)
			}
		}

		due = s.runDue(time.Now())
		if !due.IsZero() {
			timer.Reset(time.Until(due))
		}
	}
}

// drainSightings handles the queued reports of other hosts that use our IPs, without blocking. It
// runs before the timers, because after a stall the queue may contain the reply to a probe that has
// timed out.
func (s *Speaker) drainSightings() {
	for range sightingQueueSize {
		select {
		case seen := <-s.sightings:
			s.handleSighting(time.Now(), seen)
		default:
			return
		}
	}
}

// runDue performs the timed work that is due on every interface, such as sending frames, reopening
// sockets and ending handovers. It returns when to call it again, or zero if nothing is scheduled.
func (s *Speaker) runDue(now time.Time) time.Time {
	wake := s.expireConflicts(now)
	for _, l := range s.links {
		wake = earliest(wake, s.finishHandovers(now, l))
		for _, r := range l.responders() {
			if err := s.reconcileSocket(now, l, r); err != nil {
				s.log.Warn("interface setup failed, will retry", "link", l.Name, "err", err)
			}
			wake = earliest(wake, r.nextRetry(l.HasCarrier()))
		}
		wake = earliest(wake, l.sendDue(now))
		wake = earliest(wake, l.periodicProbe.step(now, l))
		wake = earliest(wake, s.checkBroadcasts(now, l))
	}
	return earliest(wake, s.notifyTaken(now))
}

// notifyTaken notifies the Speaker's caller notifyDelay after an IP was taken because its probes
// got no reply. It returns when a pending notification is due, or zero. The delay batches
// notifications: many IPs are taken in quick succession, and each notification triggers a reconcile
// pass.
func (s *Speaker) notifyTaken(now time.Time) time.Time {
	for _, l := range s.links {
		if l.tookAddress && s.notifyAt.IsZero() {
			s.notifyAt = now.Add(notifyDelay)
		}
		l.tookAddress = false
	}
	if s.notifyAt.IsZero() || now.Before(s.notifyAt) {
		return s.notifyAt
	}
	s.notifyAt = time.Time{}
	s.notify()
	return time.Time{}
}

// finishHandovers removes the claims on l whose handover has ended, and notifies the caller if
// there were any. It returns when to call it again, or zero if no handover is left.
func (s *Speaker) finishHandovers(now time.Time, l *link) time.Time {
	ended, wake := l.continueHandovers(now)
	for _, c := range ended {
		s.log.Debug("handed over", "address", c.address, "link", l.Name, "heard", c.in(released))
		l.remove(now, c)
	}
	if len(ended) > 0 {
		s.notify()
	}
	return wake
}

// reconcileSocket opens, replaces, updates or closes r's packet socket to match the IPs that r
// serves, and starts the claims that were waiting for it. It returns only errors that have not been
// reported before.
func (s *Speaker) reconcileSocket(now time.Time, l *link, r *responder) error {
	readFailed := r.broken.Swap(false)
	if readFailed {
		r.markBroken(now)
	}
	var err error
	switch {
	case len(r.claims) == 0:
		r.stop()
	case l.HasCarrier() && r.openDue(now):
		err = s.openSocket(now, l, r)
	case r.changed && len(l.yielding) == 0:
		// Handovers end one by one, so the lookup table is rebuilt only after the last.
		err = r.sync(now, l, s.ownMACs)
	}
	err = errors.Join(err, s.reconcileGroups(now, l, r))
	r.startPending(now)
	return err
}

// openSocket opens or replaces a responder's socket, and schedules a retry if that fails. It
// returns only the first of consecutive errors, and no error that merely means that the interface
// is down.
func (s *Speaker) openSocket(now time.Time, l *link, r *responder) error {
	replaces := r.isOpen()
	if err := r.start(l, s); err != nil {
		r.errors++
		r.retry.postpone(now)
		linkIsDown := errors.Is(err, syscall.ENETDOWN) || replaces && linkGone(err)
		if r.openErrorLogged || linkIsDown {
			return nil
		}
		r.openErrorLogged = true
		return err
	}
	if r.openErrorLogged {
		s.log.Info("interface setup recovered", "link", l.Name, "protocol", r.protocol.name())
	}
	r.openErrorLogged = false
	r.openedAt = now
	if replaces {
		// The old socket may have been dead for a while, so neighbours may have given up.
		l.announceAll(now)
	}
	return nil
}

// reconcileGroups joins and leaves multicast groups to match r's IPs. It returns only the first of
// consecutive errors. The socket stays in use after an error, because unicast solicitations still
// arrive.
func (s *Speaker) reconcileGroups(now time.Time, l *link, r *responder) error {
	if !r.joinDue(now) {
		return nil
	}
	if err := r.join(l); err != nil {
		r.errors++
		r.joinRetry.postpone(now)
		if r.joinErrorLogged || linkGone(err) {
			return nil
		}
		r.joinErrorLogged = true
		return err
	}
	if r.joinErrorLogged {
		s.log.Info("multicast groups joined again", "link", l.Name)
	}
	r.joinErrorLogged = false
	r.joinRetry = backoff{}
	return nil
}
