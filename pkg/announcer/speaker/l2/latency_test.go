package l2

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"
)

// pinger sends one ARP or NDP request at a time, and measures the reply's latency.
type pinger struct {
	*station
	conn  *packetConn
	frame []byte
}

func newPinger(p pair, f family) *pinger {
	t := p.client.T
	t.Helper()
	var prefixes []netip.Prefix
	for _, a := range []netip.Addr{f.vip, f.vip2, f.kernel} {
		prefixes = append(prefixes, netip.PrefixFrom(a, a.BitLen()))
	}
	filter, err := assembleFilter(f.protocol, p.client.mac("eth0"), prefixes)
	must(t, err)
	c, err := p.client.Packet(p.client.link("eth0"), f.protocol.etherType(), filter)
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return &pinger{station: p.station, conn: c.(*packetConn), frame: make([]byte, frameBufferSize)}
}

// ping sends one request for a, and returns the reply's latency, or limit after a timeout.
func (p *pinger) ping(a netip.Addr, limit time.Duration) time.Duration {
	t := p.host.T
	t.Helper()
	question := p.requestFrame(a)
	start := time.Now()
	must(t, p.conn.SetReadDeadline(start.Add(limit)))
	p.send(question)
	for {
		n, _, err := p.conn.ReadFrom(p.frame)
		took := time.Since(start)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return limit
		}
		must(t, err)
		heard := station{mac: p.mac, received: []receivedFrame{{frame: p.frame[:n]}}}
		if len(heard.answers(a)) > 0 {
			return took
		}
	}
}

// latency is a list of reply latencies, in ascending order.
type latency []time.Duration

func (l latency) percentile(p int) time.Duration { return l[(len(l)-1)*p/100] }

func (l latency) String() string {
	return fmt.Sprintf("p50 %s, p99 %s, at most %s", l.percentile(50), l.percentile(99), l[len(l)-1])
}

// comparison contains the reply latencies of the kernel, of the speaker, and of a minimal
// read-write loop, which shows the scheduler's overhead.
type comparison struct{ kernel, ours, bare latency }

// compare measures the reply latencies of the kernel, the speaker and a minimal loop. It
// interleaves their requests, so that other load on the host affects all equally.
func compare(p pair, f family, n int, interval time.Duration) comparison {
	p.client.T.Helper()
	set(p.client.T, p.speaker, p.own(f.vip))
	client := newPinger(p, f)
	answerBarely(p, f)
	var c comparison
	of := map[netip.Addr]*latency{f.kernel: &c.kernel, f.vip: &c.ours, f.vip2: &c.bare}
	order := []netip.Addr{f.kernel, f.vip, f.vip2}
	for _, a := range order {
		client.ping(a, waitTimeout)
	}
	for range n {
		next := time.Now()
		for _, a := range order {
			*of[a] = append(*of[a], client.ping(a, waitTimeout))
			next = next.Add(interval)
			time.Sleep(time.Until(next))
		}
		order = append(order[1:], order[0]) // rotate, because the first request finds all threads asleep
	}
	for _, l := range of {
		slices.Sort(*l)
	}
	return c
}

// answerBarely starts a minimal loop that replies to requests for f.vip2 with a precomputed frame.
func answerBarely(p pair, f family) {
	t, own := p.node.T, p.node.mac("eth0")
	c := openFor(t, p.node, f.protocol, f.vip2)
	claimed := &claim{address: f.vip2}
	claimed.state.Store(uint32(announcing))
	v := f.protocol.classify(&lookupTable{mac: own, claims: map[netip.Addr]*claim{f.vip2: claimed}}, p.station.requestFrame(f.vip2), nil)
	read, send := c.Reader(), c.Sender()
	done := make(chan struct{})
	go func() {
		defer close(done)
		for b := make([]byte, frameBufferSize); ; {
			if _, err := read(b); err != nil {
				return
			}
			_ = send(v.reply)
		}
	}()
	t.Cleanup(func() { c.Close(); <-done })
}

// The kernel replies within the sender's own system call, while the speaker must be woken. The goal
// is five times the kernel's p99. Under CPU contention the scheduler dominates, so the test fails
// only if, in each of six rounds, the p99 exceeds both ten times the kernel's and three times a
// minimal loop's.
func TestReplyLatencyComparedWithTheKernel(t *testing.T) {
	for _, f := range families {
		t.Run(f.name, func(t *testing.T) {
			fits := false
			for round := 0; round < 6 && !fits; round++ {
				t.Run(fmt.Sprint("round ", round), func(t *testing.T) {
					defer func() { fits = fits || t.Skipped() }() // without root
					c := compare(newPair(t, f), f, 300, time.Millisecond)
					kernel, ours, bare := c.kernel.percentile(99), c.ours.percentile(99), c.bare.percentile(99)
					t.Logf("kernel: %s; l2: %s; bare loop: %s; ratio to the kernel %.1f",
						c.kernel, c.ours, c.bare, float64(ours)/float64(kernel))
					fits = fits || ours <= 10*kernel || ours <= 3*bare
				})
			}
			if !fits {
				t.Error("the speaker is slow, see the figures above")
			}
		})
	}
}

// Eight busy processes compete for the CPUs. Replies may be late, but must arrive. The goals are
// 100 ms for the p99 and 1 s for the maximum. The host may have other load too, so the test fails
// only at twice those values in each of four rounds.
func TestRepliesWithStolenCPU(t *testing.T) {
	for range 8 {
		loop := exec.Command("/bin/sh", "-c", "while :; do :; done")
		loop.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		must(t, loop.Start())
		defer loop.Wait()
		defer loop.Process.Kill()
	}
	for _, f := range families {
		t.Run(f.name, func(t *testing.T) {
			p := newPair(t, f)
			set(t, p.speaker, p.own(f.vip))
			client := newPinger(p, f)
			client.ping(f.vip, waitTimeout)
			fits := false
			for round := 0; round < 4 && !fits; round++ {
				var took latency
				for end := time.Now().Add(2 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
					took = append(took, client.ping(f.vip, waitTimeout))
				}
				slices.Sort(took)
				t.Logf("%d requests: %s", len(took), took)
				if took[len(took)-1] >= waitTimeout {
					t.Fatal("a request was not answered at all")
				}
				fits = took[len(took)-1] < 2*time.Second && took.percentile(99) <= 200*time.Millisecond
			}
			if !fits {
				t.Error("want p99 within 200 ms, and all within 2 s")
			}
		})
	}
}

// BenchmarkLatency reports the comparison for 1,000 requests per second.
func BenchmarkLatency(b *testing.B) {
	for _, f := range families {
		b.Run(f.name, func(b *testing.B) {
			c := compare(newPair(b, f), f, max(b.N, 100), time.Millisecond)
			for name, l := range map[string]latency{"kernel": c.kernel, "l2": c.ours, "bare": c.bare} {
				b.ReportMetric(micros(l.percentile(50)), name+"-p50-us")
				b.ReportMetric(micros(l.percentile(99)), name+"-p99-us")
			}
		})
	}
}

func micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }
