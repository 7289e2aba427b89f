package ipam

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go4.org/netipx"
	"golang.org/x/tools/txtar"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

// TestScenarios runs the scenarios in testdata. Each file begins with the rule that it
// demonstrates, followed by sections with pools. The section "scenario" has the steps ("> ...").
// Below each step is one line for every Service whose decision changed, with its addresses, reason
// and message.
//
//	> pools FILE                      activates the pools of a section
//	> subnets FILE POOL=NOW,FORMER... the same, with subnets for host parts; then "stuck" or "unseen"
//	> create NAMESPACE/NAME key=...   adds a Service
//	> found NAMESPACE/NAME ADDRS ...  adds a Service whose status another controller wrote
//	> change NAMESPACE/NAME key=...   changes a Service's request
//	> unseen NAMESPACE/NAME key=...   the same while no controller runs
//	> nexthop NAMESPACE/NAME ADDRS    has announcers report next hops ("-" none)
//	> announced NAMESPACE/NAME STATE  has announcers report served, contested, routed, overruled or down;
//	                                  with "unseen" after it, while no controller runs
//	> offline NAMESPACE/NAME key=...  adds a Service while no controller runs
//	> backup                          saves all Services with their status
//	> restore NAMESPACE/NAME...       recreates saved Services while no controller runs
//	> restore-as SAVED NEW            the same under another name
//	> peer ADDR                       configures a BGP peer
//	> delete NAMESPACE/NAME           deletes a Service
//	> status NAMESPACE/NAME ADDRS     overwrites a Service's status ("-" clears)
//	> namespace NAME label=value,...  sets the labels of a namespace
//	> node NAME ADDRS                 adds a Node ("-" removes it)
//	> apiserver ADDRS                 sets the API server's addresses
//	> own ADDRS                       sets the IPs in the API server's certificate ("-" none)
//	> listed NAMESPACE/NAME ADDRS     sets the external IPs of the only ClusterIP Service ("-" none)
//	> exclude FROM-TO                 excludes a range ("-" clears)
//	> later DURATION                  advances the clock
//	> writes fail|work                makes status writes fail or succeed
//	> restart [in order]              starts a new controller, which takes the Services in any order
//	> losses FILE                     shows the addresses that other pools would remove
//	> show                            shows pools, allocations and waiting Services
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			archive, err := txtar.ParseFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for i, f := range archive.Files {
				if f.Name == "scenario" {
					archive.Files[i].Data = []byte(play(t, archive, string(f.Data)))
				}
			}
			golden.Check(t, file, string(txtar.Format(archive)))
		})
	}
}

// TestScenariosShowEveryReason checks that each Reason appears in some scenario.
func TestScenariosShowEveryReason(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txtar")
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	for _, reason := range reasons {
		if !strings.Contains(all.String(), "["+string(reason)) {
			t.Errorf("no scenario shows %s", reason)
		}
	}
}

var reasons = []Reason{Allocated, AddressOutsidePools, PartialFamilies, NoPool, PoolExhausted, AddressNotInPool, AddressInUse,
	NamespaceNotAllowed, SharingRefused, FamilyUnavailable, InvalidRequest, QuotaExceeded, ForeignAddress, NodeAddress, SubnetUnknown,
	SourceRangesIgnored}

// play runs the steps in scenario, and returns the scenario with each step's output below it.
func play(t *testing.T, archive *txtar.Archive, scenario string) string {
	s := &stage{harness: newHarness(t), files: map[string]string{}, shown: map[Key]string{}}
	for _, f := range archive.Files {
		s.files[f.Name] = string(f.Data)
	}
	var out strings.Builder
	for line := range strings.Lines(scenario) {
		step, isStep := strings.CutPrefix(line, "> ")
		switch {
		case isStep:
			fmt.Fprint(&out, line, s.step(strings.Fields(step)))
			s.checkFreeSets()
		case line == "\n" || strings.HasPrefix(line, "#"):
			out.WriteString(line)
		}
	}
	return out.String()
}

// stage contains the state of a running scenario.
type stage struct {
	*harness
	files map[string]string
	shown map[Key]string // the line last printed for each Service
	saved map[Key]object // the last backup
}

// step runs one scenario step and returns its output.
func (s *stage) step(words []string) string {
	name, args := words[0], words[1:]
	switch name {
	case "pools":
		s.configure(document(s.t, s.files[args[0]]))
	case "subnets":
		s.subnets(s.files[args[0]], args[1:])
	case "create":
		s.create(newRequest(s.t, args[0], args[1:]...))
	case "found":
		s.create(newRequest(s.t, args[0], args[2:]...), addressList(args[1])...)
	case "change":
		s.edit(args)
	case "delete":
		s.remove(Key(args[0]))
		delete(s.shown, Key(args[0]))
	case "status":
		s.objects[Key(args[0])].status = addressList(args[1])
		s.pass(Key(args[0]))
		s.settle()
	case "nexthop":
		s.objects[Key(args[0])].report("down", s.now)
		s.objects[Key(args[0])].nextHops = addressList(args[1])
		s.pass(Key(args[0]))
		s.settle()
	case "announced":
		s.objects[Key(args[0])].report(args[1], s.now)
		if len(args) == 2 {
			s.pass(Key(args[0]))
			s.settle()
		}
	case "offline":
		s.add(newRequest(s.t, args[0], args[1:]...))
		return ""
	case "backup":
		s.saved = map[Key]object{}
		for key, o := range s.objects {
			s.saved[key] = *o
		}
	case "restore":
		for _, key := range args {
			s.restoreAs(Key(key), key)
		}
		return ""
	case "restore-as":
		s.restoreAs(Key(args[0]), args[1])
		return ""
	case "unseen":
		s.set(&s.objects[Key(args[0])].spec, args[1:])
	case "losses":
		return s.losses(document(s.t, s.files[args[0]]))
	case "show":
		return s.show()
	default:
		s.clusterStep(name, args)
	}
	return s.changes()
}

// clusterStep runs a scenario step that changes the cluster rather than a single Service.
func (s *stage) clusterStep(name string, args []string) {
	switch name {
	case "namespace":
		s.namespaces[args[0]] = labelSet(strings.Split(args[1], ","))
		s.reconfigure()
	case "node":
		for addr, node := range s.cluster.NodeAddresses {
			if node == args[0] {
				delete(s.cluster.NodeAddresses, addr)
			}
		}
		for _, addr := range addressList(args[1]) {
			s.cluster.NodeAddresses[addr] = args[0]
		}
		s.reconfigure()
	case "apiserver":
		s.cluster.Reserved = addressList(args[0])
		s.reconfigure()
	case "own":
		s.setOwn(addressList(args[0]))
		s.reconfigure()
	case "listed":
		s.setListed(Key(args[0]), addressList(args[1]))
		s.reconfigure()
	case "exclude":
		s.cluster.Excluded = nil
		if args[0] != "-" {
			s.cluster.Excluded = []netipx.IPRange{netipx.MustParseIPRange(args[0])}
		}
		s.reconfigure()
	case "peer":
		s.cluster.Routers = map[netip.Addr]string{netip.MustParseAddr(args[0]): `the address of BGP peer "tor"`}
		s.reconfigure()
	case "later":
		d, err := time.ParseDuration(args[0])
		if err != nil {
			s.t.Fatal(err)
		}
		s.later(d)
	case "writes":
		s.broken = args[0] == "fail"
		for _, key := range slices.Clone(s.order) {
			s.pass(key)
		}
		s.settle()
	case "restart":
		order := slices.Clone(s.order)
		if len(args) == 0 {
			r := rand.New(rand.NewPCG(1, uint64(len(order))))
			r.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
		}
		s.restart(order)
	default:
		s.t.Fatalf("%q is no step", name)
	}
}

// restoreAs creates a saved Service as a backup tool does: with a new creation time and the old
// status.
func (s *stage) restoreAs(saved Key, key string) {
	o, name := s.saved[saved], newRequest(s.t, key)
	o.spec.Key, o.spec.Namespace, o.spec.Name, o.spec.Created = name.Key, name.Namespace, name.Name, s.now
	s.add(o.spec)
	o.version = s.next()
	s.objects[name.Key] = &o
}

func (s *stage) edit(args []string) {
	s.change(Key(args[0]), func(r *Request) { s.set(r, args[1:]) })
}

func (s *stage) set(r *Request, words []string) {
	for _, word := range words {
		if err := r.set(word); err != nil {
			s.t.Fatal(err)
		}
	}
}

// changes returns a line for each Service whose decision or status has changed since the last call.
func (s *stage) changes() string {
	var out strings.Builder
	for _, key := range s.order {
		d := s.objects[key].answer
		reason := string(d.Reason)
		if d.Unmet != "" {
			reason += ", unmet " + string(d.Unmet)
		}
		line := fmt.Sprintf("%s %s [%s] %s\n", key, join(d.Addresses), reason, d.Message)
		if shows := s.objects[key].status; !slices.Equal(shows, d.Addresses) {
			line = fmt.Sprintf("%s shows %s, should show %s", key, join(shows), strings.TrimPrefix(line, string(key)+" "))
		}
		if s.shown[key] != line {
			s.shown[key] = line
			out.WriteString(line)
		}
	}
	return out.String()
}

func (s *stage) show() string {
	var out strings.Builder
	for _, u := range s.a.Usage(s.now) {
		fmt.Fprintf(&out, "pool %s %s: %d of %d held, %d cooling\n", u.Pool, u.Family, u.Held, u.Size, u.Cooling)
	}
	for _, h := range s.a.Holdings() {
		pool := h.Pool
		if pool == "" {
			pool = "-"
		}
		fmt.Fprintf(&out, "%s %s %s\n", h.Address, pool, strings.Trim(fmt.Sprint(h.Services), "[]"))
	}
	waiting := s.a.Waiting()
	for _, reason := range reasons {
		if n := waiting[reason]; n > 0 {
			fmt.Fprintf(&out, "waiting: %d %s\n", n, reason)
		}
	}
	return out.String()
}

func (s *stage) losses(pools []config.Pool) string {
	var out strings.Builder
	for _, l := range s.predict(pools) {
		fmt.Fprintf(&out, "%s %s: %s\n", l.Address, l.Key, l.Message)
	}
	return out.String()
}

func addressList(text string) []netip.Addr {
	if text == "-" {
		return nil
	}
	return addresses(strings.Split(text, ",")...)
}

func join(list []netip.Addr) string {
	if len(list) == 0 {
		return "-"
	}
	var out []string
	for _, a := range list {
		out = append(out, a.String())
	}
	return strings.Join(out, ",")
}
