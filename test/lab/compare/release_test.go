package compare

import (
	"math/rand/v2"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const (
	// The announcers are measured at rest for idleTime, once the work of their start is over.
	warmUpTime = 30 * time.Second
	idleTime   = time.Minute

	// tolerance is the factor by which a measurement may exceed the previous release's, to allow
	// for noise.
	tolerance = 1.2
)

// figures are the measurements of one release.
type figures struct {
	name    string
	start   func(node string) (*lab.Process, error)
	gaps    []time.Duration
	cpu     time.Duration // of all announcers, at rest
	memory  float64       // the sum of their resident sets, in MiB
	samples int           // how many announcers were measured
}

// The announcers of the previous release and today's take turns in one lab. The order of the
// turns cancels a drift of the machine's load. Slow, because each turn waits at rest.
func TestAnnouncersBesideThePreviousRelease(t *testing.T) {
	suite.SoakOnly(t, "takes ten minutes, and needs a quiet machine")
	source, err := lab.FormerRelease(t.Context(), lab.PreviousRelease)
	expect.Must(t, err)
	l := lab.New(t, lab.Options{Nodes: nodes})
	for _, n := range l.Nodes() {
		_, err := l.RunPods(expect.Bounded(t), "shop", "web", n.Name)
		expect.Must(t, err)
	}
	p, err := product.Install(t.Context(), l, product.Options{Config: configuration + "placement: hash\n"})
	expect.Must(t, err)
	expect.Must(t, p.Ready(expect.Bounded(t)))
	addresses := createAll(t, l, servicesOf("ours", "web"))

	previous := &figures{name: "the previous release", start: func(node string) (*lab.Process, error) {
		return p.StartFormerAnnouncer(filepath.Join(source, "bin", product.Announcer), node)
	}}
	today := &figures{name: "today", start: func(node string) (*lab.Process, error) { return p.StartAnnouncer(node) }}
	for _, release := range []*figures{previous, today, today, previous} {
		release.replaceAnnouncers(t, p)
		measureRest(t, l, map[string]*figures{product.Announcer: release})
		release.measureFailovers(t, l, addresses)
	}

	noWorse := func(what string, before, now float64) {
		t.Logf("%s: %.3f, and %.3f in the previous release", what, now, before)
		if now > tolerance*before {
			t.Errorf("%s is more than %g times that of the previous release", what, tolerance)
		}
	}
	noWorse("the median failover in seconds", median(t, previous.name, previous.gaps).Seconds(), median(t, today.name, today.gaps).Seconds())
	noWorse("an announcer's idle CPU in percent of a core", previous.idlePercent(), today.idlePercent())
	noWorse("an announcer's memory in MiB", previous.memory/float64(previous.samples), today.memory/float64(today.samples))
}

func (f *figures) replaceAnnouncers(t *testing.T, p *product.Product) {
	for _, n := range p.Lab.Nodes() {
		expect.Must(t, p.Announcer(n.Name).Stop(expect.Bounded(t)))
		_, err := f.start(n.Name)
		expect.Must(t, err)
		expect.Must(t, p.Ready(expect.Bounded(t)))
	}
}

// measureRest adds the idle CPU and memory use of each program, on all nodes, to its figures.
func measureRest(t *testing.T, l *lab.Lab, programs map[string]*figures) {
	each := func(add func(*figures, lab.Usage)) {
		for _, n := range l.Nodes() {
			for program, f := range programs {
				p, _ := l.Process(n.Name, program)
				u, err := p.Usage()
				expect.Must(t, err)
				add(f, u)
			}
		}
	}
	time.Sleep(warmUpTime)
	each(func(f *figures, u lab.Usage) { f.cpu -= u.CPU })
	time.Sleep(idleTime)
	each(func(f *figures, u lab.Usage) {
		f.cpu += u.CPU
		f.memory += float64(u.Memory) / (1 << 20)
		f.samples++
	})
}

// measureFailovers pulls the cable of each node once.
func (f *figures) measureFailovers(t *testing.T, l *lab.Lab, addresses []netip.Addr) {
	for _, n := range l.Nodes() {
		// The random part spreads the pulls over the probe intervals.
		time.Sleep(10*time.Second + rand.N(time.Second))
		f.gaps = append(f.gaps, pull(t, l, n.Name, owned(t, l, addresses)[n.Name])...)
	}
}

func (f *figures) idlePercent() float64 {
	return 100 * f.cpu.Seconds() / (idleTime.Seconds() * float64(f.samples))
}
