package prober

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	// A check that a user requests sends queryAttempts queries by ARP or NDP. It waits queryInterval
	// after each, also after an answer: a second host may answer too.
	queryAttempts = 3
	queryInterval = 100 * time.Millisecond

	// kube-proxy chooses a pod for each SYN, so it takes several to see that only some pods
	// are reached. They are sent at once, and a busy node has time to answer.
	synsPerPort = 9
	synTimeout  = 1200 * time.Millisecond

	maxPorts = 8 // of one address
)

// ServeHTTP serves debugapi.CheckPath. It asks only for addresses that Services hold, and
// only at their ports.
func (p *Prober) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	addresses, err := parseAddresses(r.URL.Query()["address"])
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	d := p.last.Load()
	if d == nil {
		http.Error(w, "this announcer has not synced yet", http.StatusServiceUnavailable)
		return
	}
	checks := make([]debugapi.Check, len(addresses))
	var asking sync.WaitGroup
	p.checking.Lock()
	for i, address := range addresses {
		asking.Go(func() { checks[i] = p.check(r.Context(), d, address) })
	}
	asking.Wait()
	p.checking.Unlock()
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(checks); err != nil {
		p.o.Log.Debug("debug page not written", "err", err)
	}
}

// parseAddresses reads the addresses of a request.
func parseAddresses(texts []string) ([]netip.Addr, error) {
	if len(texts) == 0 || len(texts) > debugapi.MaxChecks {
		return nil, fmt.Errorf("name 1 to %d addresses, each as address=A", debugapi.MaxChecks)
	}
	var addresses []netip.Addr
	for _, text := range texts {
		address, err := netip.ParseAddr(text)
		if err != nil {
			return nil, err
		}
		addresses = append(addresses, address)
	}
	return addresses, nil
}

// check probes one address as a client, on each link that leads to its owner: who answers ARP or
// NDP for it, and which of its ports accept a SYN.
func (p *Prober) check(ctx context.Context, d *decision, address netip.Addr) debugapi.Check {
	c := debugapi.Check{Address: address}
	i, found := plan.FindVerdict(d.verdicts, address)
	if !found || d.verdicts[i].Owner == "" {
		c.Skipped = "it knows of no node that announces the address by layer 2"
		return c
	}
	v := &d.verdicts[i]
	c.Owner = v.Owner
	c.StandIn = v.StandIn
	if v.Answerer() == d.Node {
		c.Skipped = "it answers for the address itself"
		return c
	}
	paths := slices.DeleteFunc(v.Paths(), func(path plan.Path) bool { return p.connOf(path.Link) == nil })
	if len(paths) == 0 {
		c.Skipped = "it has no open interface in the owner's network"
	}
	c.Links = make([]debugapi.CheckedLink, len(paths))
	var asking sync.WaitGroup
	for i, path := range paths {
		l := &c.Links[i]
		*l = debugapi.CheckedLink{Name: path.Link.Name, OwnerMAC: path.MAC, Ports: portsOf(d, v)}
		w := p.connOf(path.Link)
		if w == nil {
			continue
		}
		asking.Go(func() { l.Answers, l.Hello = w.resolve(ctx, d, v) })
		for j := range l.Ports {
			to := netip.AddrPortFrom(address, l.Ports[j].Port)
			asking.Go(func() { w.probePort(ctx, &l.Ports[j], to, path.MAC, d.ownAddresses()) })
		}
	}
	asking.Wait()
	return c
}

// portsOf lists the ports of an address's Services. Those that are not to be tried have a Why.
func portsOf(d *decision, v *plan.Verdict) []debugapi.CheckedPort {
	var out []debugapi.CheckedPort
	for i := range d.Services {
		svc := &d.Services[i]
		if !slices.Contains(svc.Addresses, v.Address) {
			continue
		}
		p := debugapi.CheckedPort{Service: svc.Namespace + "/" + svc.Name, State: debugapi.PortNotTried}
		switch {
		case d.Config.SYNCheck == config.DataPathOff:
			p.Why = "synCheck is off"
		case len(svc.TCPPorts()) == 0:
			p.Why = "it has no TCP port"
		case svc.Restricted:
			p.Why = "it has loadBalancerSourceRanges"
		default:
			for _, port := range svc.TCPPorts() {
				p.Port = port
				out = append(out, p)
			}
			continue
		}
		out = append(out, p)
	}
	tried := 0
	for i := range out {
		if out[i].Why == "" {
			tried++
			if tried > maxPorts {
				out[i].Why = fmt.Sprintf("the limit is %d ports per address", maxPorts)
			}
		}
	}
	return out
}

// resolve broadcasts queries for an address, and sends hellos to the node that should answer them.
// It returns the hosts that answered, and whether that node replied to a hello.
func (lc *linkConn) resolve(ctx context.Context, d *decision, v *plan.Verdict) (hosts []debugapi.Responder, helloAnswered bool) {
	nodes := map[string]string{}
	var answerers []string
	for _, m := range d.Members {
		for _, l := range m.Links {
			nodes[l.MAC] = m.Name
		}
		for _, l := range lc.link.Facing(m.Links) {
			if m.Name == v.Answerer() {
				answerers = append(answerers, l.MAC)
			}
		}
	}
	answers, stop := lc.listen(func(a answer) bool {
		isHelloReply := !a.address.IsValid() && slices.Contains(answerers, a.mac)
		return a.address == v.Address || isHelloReply
	})
	defer stop()
	for i := 0; i < queryAttempts && ctx.Err() == nil; i++ {
		lc.sendQuery("", v.Address)
		for _, mac := range answerers {
			lc.sendHello(mac, note{})
		}
		time.Sleep(queryInterval)
	}
	for range len(answers) {
		a := <-answers
		s := debugapi.Responder{MAC: a.mac, Node: nodes[a.mac]}
		if !a.address.IsValid() {
			helloAnswered = true
		} else if !slices.Contains(hosts, s) {
			hosts = append(hosts, s)
		}
	}
	return hosts, helloAnswered
}

// probePort fills in what comes of the SYNs to a port, unless it is not to be tried.
func (lc *linkConn) probePort(ctx context.Context, p *debugapi.CheckedPort, to netip.AddrPort, mac string, own []netip.Addr) {
	if p.Why != "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, synTimeout)
	defer cancel()
	var outcomes [synsPerPort]healthcheck.PortResult
	if err := lc.probeSYNs(ctx, mac, to, own, outcomes[:]); err != nil {
		p.Why = err.Error()
		return
	}
	counts := map[healthcheck.PortResult]int{}
	for _, outcome := range outcomes {
		counts[outcome]++
	}
	p.Sent = synsPerPort
	p.Opened = counts[healthcheck.Open]
	p.Refused = counts[healthcheck.Closed] + counts[healthcheck.Rejected]
	switch {
	case p.Opened > 0:
		p.State = debugapi.PortOpen
	case p.Refused > 0:
		p.State = debugapi.PortClosed
	default:
		p.State = debugapi.PortSilent
	}
}
