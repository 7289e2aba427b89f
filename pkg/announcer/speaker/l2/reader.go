package l2

import (
	"sync/atomic"
	"time"
)

const (
	// frameBufferSize is large enough for every frame that we reply to. Longer frames are
	// truncated.
	frameBufferSize = 2048

	// replyBufferSize is large enough for every reply.
	replyBufferSize = 128

	// After a failed read, a reader pauses. The pause doubles with each failure.
	minReadPause = 10 * time.Millisecond
	maxReadPause = time.Second
)

// sighting is a frame in which another host uses the address of a claim. A reader queues it for
// the loop.
type sighting struct {
	claim *claim
	by    mac // the MAC that the frame gives for the address

	// source is the Ethernet source of the frame.
	source mac

	// relayed is set by the loop if one node has sent the frame with the MAC of another. Only
	// announcers do that: as a stand-in, or to redirect clients after a split brain.
	relayed bool

	// announced is set for an announcement to all hosts, and unset for a reply or a request.
	announced bool

	// proxied is set for a neighbour advertisement without the Override flag. A proxy clears that
	// flag, and the owner of an address sets it (RFC 4861, 7.2.4 and 7.2.8).
	proxied bool

	// standIn is the Ethernet source if by is this node's own MAC: another node stands in for this
	// one. Otherwise it is zero.
	standIn mac
}

// reader replies to requests on one packet socket. It runs until it is stopped, and never waits for
// the loop.
type reader struct {
	protocol   protocol
	conn       Conn
	table      *atomic.Pointer[lookupTable]
	stats      *familyStats
	broadcasts *atomic.Uint64 // broadcasts that were read
	quit       chan struct{}  // closed before conn is
	done       chan struct{}  // closed by run

	sightings chan<- sighting
	broken    *atomic.Bool    // set when reading fails
	wake      chan<- struct{} // wakes the loop; capacity 1
}

// run reads and handles frames until the reader is stopped.
func (r *reader) run() {
	defer close(r.done)
	read := r.conn.Reader()
	send := r.conn.Sender()
	frame := make([]byte, frameBufferSize)
	buf := make([]byte, 0, replyBufferSize)
	pause := minReadPause
	for {
		n, err := read(frame)
		if err == nil {
			pause = minReadPause
			r.handle(frame[:n], buf, send)
			continue
		}
		continues := r.backOff(pause)
		if !continues {
			return
		}
		pause = min(2*pause, maxReadPause)
	}
}

// backOff notifies the loop that the socket is broken after a read error, and sleeps for pause. It
// returns false if the reader was stopped.
func (r *reader) backOff(pause time.Duration) bool {
	select {
	case <-r.quit:
		return false
	default:
	}
	r.broken.Store(true)
	r.wakeLoop()
	select {
	case <-r.quit:
		return false
	case <-time.After(pause):
		return true
	}
}

// handle processes one received frame: it reports another host that uses one of our IPs, and sends
// a reply if one is needed. buf is scratch space for the reply.
func (r *reader) handle(frame, buf []byte, send func([]byte) error) {
	if len(frame) >= ethernetLen && mac(frame) == broadcast {
		r.broadcasts.Add(1)
	}
	v := r.protocol.classify(r.table.Load(), frame, buf)
	if v.seen != nil {
		v.source = mac(frame[len(mac{}):])
		r.handleSighting(v)
	}
	if v.reply == nil {
		r.stats.dropped[v.cause].Add(1)
		return
	}
	r.stats.requests.Add(1)
	if err := send(v.reply); err != nil {
		r.stats.unsent.Add(1)
		return
	}
	r.stats.replies.Add(1)
}

// handleSighting handles a frame in which another host uses one of our IPs. The new owner's
// announcement ends a handover immediately. Any other frame is queued for the loop, without
// blocking.
func (r *reader) handleSighting(v frameResult) {
	if v.announced {
		ended := v.seen.release(v.by)
		if ended {
			r.wakeLoop()
			return
		}
	}
	select {
	case r.sightings <- sighting{claim: v.seen, by: v.by, source: v.source, announced: v.announced, proxied: v.proxied, standIn: v.standIn}:
	default:
		// The queue is full. The host will be seen again, but a probing claim must not conclude
		// that its IP is free.
		v.seen.answerLost.Store(true)
	}
}

func (r *reader) wakeLoop() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// stop closes the reader's socket, and waits for its goroutine to exit.
func (r *reader) stop() {
	close(r.quit)
	r.conn.Close()
	<-r.done
}
