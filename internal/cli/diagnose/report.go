package diagnose

import (
	"cmp"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
)

// Report is what status and the status page show.
type Report struct {
	Checks   []Check // of the installation, the likeliest cause first
	Services []Service
	Others   []Other
	Served   Check // judges the Services as a whole

	Trouble  []Service // those that are not served
	Idle     []Service // those that have no pod, as when scaled to zero
	Warnings []Service // those that may be served, and have a finding
	InDoubt  []Service // those of Warnings that at least some clients may not reach

	Unchecked int      // how many Services another program announces
	Tried     int      // how many Services nodes have tried as clients do
	Untested  []string // the Services of the sample for which no request could be tried
}

// newReport judges all Services, and sorts them into those in trouble, idle ones and those with
// warnings.
func newReport(f facts, checks []Check) Report {
	r := Report{Checks: checks, Others: []Other{}, Trouble: []Service{}, Idle: []Service{}, Warnings: []Service{}}
	if f.installed() || f.nowhereElse() {
		r.Services, r.Others = f.services()
	}
	attempts := f.attempts(r.Services)
	addRequests(r.Services, attempts)
	for _, s := range r.Services {
		if s.LeftToOthers() {
			r.Unchecked++
		}
		if s.InDoubt() {
			r.InDoubt = append(r.InDoubt, s)
		}
		switch {
		case s.Idle:
			r.Idle = append(r.Idle, s)
		case !s.Well():
			r.Trouble = append(r.Trouble, s)
		case len(s.Findings) > 0:
			r.Warnings = append(r.Warnings, s)
		}
	}
	r.Tried = countTried(r.Services)
	r.Untested = untestedServices(attempts)
	r.Served = r.served(f)
	return r
}

// ProbedServices judges those of ours, also by what the probes have found.
func ProbedServices(c *model.Cluster) []Service {
	f := factsOf(c)
	services, _ := f.services()
	addRequests(services, f.attempts(services))
	return services
}

// addRequests adds a finding to each Service that seemed well, and did not answer a probe.
func addRequests(services []Service, attempts []attempt) {
	markTried(services, attempts)
	for i := range services {
		s := &services[i]
		var first []Check // it speaks for the whole Service
		for _, a := range attempts {
			if !s.Well() || !slices.Contains(a.Verdict.Services, s.Service) {
				continue
			}
			found := requests(a, s.Service)
			s.byAddress[a.Verdict.Address] = slices.Concat(found, s.byAddress[a.Verdict.Address])
			if len(first) == 0 || Worst(first) != Fail && Worst(found) == Fail {
				first = found
			}
		}
		s.Findings = append(first, s.Findings...)
	}
}

// servicesCheck is the name of the check that sums up the Services.
const servicesCheck = "services"

// served returns the check that sums up the Services, with the first cause.
func (r Report) served(f facts) Check {
	c := Check{Name: servicesCheck, Verdict: OK, Seen: fmt.Sprintf("%d of ours, %d not served", len(r.Services), len(r.Trouble))}
	if len(r.InDoubt) > 0 {
		c.Seen += fmt.Sprintf(", %d in doubt", len(r.InDoubt))
		if len(r.Trouble)+len(r.Warnings) > 1 { // a single one is named with its finding
			c.Seen += " (" + output.ShortList(keysOf(r.InDoubt)) + ")"
		}
	}
	if r.Unchecked > 0 {
		c.Seen += fmt.Sprintf(", %d announced by others and not checked", r.Unchecked)
	}
	if len(r.Idle) > 0 {
		c.Seen += fmt.Sprintf(", %d without pods (%s)", len(r.Idle), output.ShortList(keysOf(r.Idle)))
	}
	if len(r.Services) > 0 {
		c.Seen += "; " + f.describeTried(r.Services)
	}
	if len(r.Untested) > 0 && len(r.Trouble)+len(r.Warnings) == 0 {
		c.Seen += "; no request could be tried for " + output.ShortList(r.Untested)
	}
	if len(r.Others) > 0 {
		c.Seen += fmt.Sprintf("; %d not ours, see kubectl baremetal services", len(r.Others))
	}
	switch {
	case f.absent() && !f.nowhereElse():
		return servedByConditions(f)
	case len(r.Trouble) > 0:
		c.Verdict = Fail
		// If a check has failed, that is the cause unless the Service has one of its own.
		i := slices.IndexFunc(r.Trouble, func(s Service) bool { return Worst(r.Checks) != Fail || s.hasOwnCause() })
		if i >= 0 {
			c.Seen += "; " + r.Trouble[i].Service + ": " + r.Trouble[i].Why()
			c.Do = r.Trouble[i].Remedy()
		}
	case f.config.Hash == "":
		c.Verdict, c.Seen = Unknown, "none gets an address before a configuration is active"
	case f.Fleet.Silent:
		c.Verdict, c.Seen = Unknown, c.Seen+" by their conditions, which no announcer confirms"
	case len(r.Warnings) > 0:
		s := r.Warnings[0]
		c.Verdict = Warn
		c.Seen += "; " + s.Service + ": " + s.Findings[0].Seen
		c.Do = s.Findings[0].Do
		if more := keysOf(r.Warnings[1:]); len(more) > 0 {
			c.Seen += "\nkubectl baremetal check also has warnings for " + output.ShortList(more)
		}
	}
	return c
}

// servedByConditions is served if no installation was read. It repeats only what Services say.
func servedByConditions(f facts) Check {
	const no = string(metav1.ConditionFalse)
	services, _ := f.services()
	var failed []string
	for _, s := range services {
		saysNo := s.Allocated.Status == no || s.Announced.Status == no
		if saysNo && !s.Idle {
			failed = append(failed, s.Service)
		}
	}
	if len(failed) == 0 {
		return unknown(servicesCheck, "not checked, because no installation was read", "")
	}
	return Check{servicesCheck, Fail, "no installation was read; not served by their own conditions: " + output.ShortList(failed), ""}
}

func (s Service) hasOwnCause() bool {
	_, explained := s.cause()
	return explained || s.Allocated.Status == string(metav1.ConditionFalse)
}

func keysOf(services []Service) (keys []string) {
	for _, s := range services {
		keys = append(keys, s.Service)
	}
	return keys
}

// Check returns one by its name, the zero Check if it was not made.
func (r Report) Check(name string) Check {
	if i := slices.IndexFunc(r.Checks, func(c Check) bool { return c.Name == name }); i >= 0 {
		return r.Checks[i]
	}
	return Check{}
}

// Rows returns Checks and Served, so that the first that is not OK is the likeliest cause:
// checks that only advise, or report a past problem, come after Services in trouble. No remedy is
// given twice.
func (r Report) Rows() []Check {
	var rows, advice []Check
	for _, c := range r.Checks {
		advises := c.Verdict == Warn && slices.Contains([]string{VersionsCheck, sameConfigurationCheck, gossipCheck, "drained", "spread", "subnets"}, c.Name)
		if (advises || isPastProblem(c)) && r.Served.Verdict != OK {
			advice = append(advice, c)
		} else {
			rows = append(rows, c)
		}
	}
	return withoutRepeatedRemedies(slices.Concat(rows, []Check{r.Served}, advice))
}

// withoutRepeatedRemedies leaves a remedy only to the first finding that has it.
func withoutRepeatedRemedies(found []Check) []Check {
	given := map[string]bool{}
	for i, c := range found {
		if given[c.Do] {
			found[i].Do = ""
		}
		given[c.Do] = true
	}
	return found
}

// servicesWithCauses shows in doctor what is found of single Services. It only warns: the
// installation is sound, whatever a Service asks of it.
func servicesWithCauses(f facts) []Check {
	var seen []string
	var do string
	services, _ := f.services()
	for _, s := range services {
		switch {
		case s.Idle:
		case s.hasOwnCause():
			seen = append(seen, s.Service+": "+s.Why())
			do = cmp.Or(do, s.Remedy())
		case len(s.Findings) > 0:
			seen = append(seen, s.Service+": "+s.Findings[0].Seen)
			do = cmp.Or(do, s.Findings[0].Do)
		}
	}
	if len(seen) == 0 {
		return nil
	}
	return []Check{{servicesCheck, Warn, lines(seen), do}}
}
