package diagnose

import (
	"cmp"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
)

// Report contains the findings that the status command and the status page show.
type Report struct {
	Checks   []Check // cluster-wide findings, the most likely cause first
	Services []Service
	Others   []Other
	Served   Check // the summary of all Services

	Failing  []Service // not served
	Idle     []Service // without pods, for example scaled to zero
	Warnings []Service // probably served, but with a finding
	InDoubt  []Service // the subset of Warnings that some clients may not reach

	Unchecked int      // how many Services another program announces
	Tried     int      // how many Services were probed along their clients' path
	Untested  []string // the sampled Services that could not be probed
}

// newReport builds a Report from the cluster-wide findings in checks. It evaluates all Services,
// and groups them into failing, idle and warned about.
func newReport(f facts, checks []Check) Report {
	r := Report{Checks: checks, Others: []Other{}, Failing: []Service{}, Idle: []Service{}, Warnings: []Service{}}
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
		case !s.Healthy():
			r.Failing = append(r.Failing, s)
		case len(s.Findings) > 0:
			r.Warnings = append(r.Warnings, s)
		}
	}
	r.Tried = countTried(r.Services)
	r.Untested = untestedServices(attempts)
	r.Served = r.served(f)
	return r
}

// ProbedServices evaluates the Services that ccm-baremetal manages, including the results of
// connection probes.
func ProbedServices(c *model.Cluster) []Service {
	f := factsOf(c)
	services, _ := f.services()
	addRequests(services, f.attempts(services))
	return services
}

// addRequests adds a finding to each otherwise healthy Service whose connection probes failed, and
// sets Tried for all.
func addRequests(services []Service, attempts []attempt) {
	markTried(services, attempts)
	for i := range services {
		s := &services[i]
		var first []Check // the finding that represents the whole Service
		for _, a := range attempts {
			if !s.Healthy() || !slices.Contains(a.Verdict.Services, s.Service) {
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

// served returns the finding that summarizes all Services: how many are not served, and the cause
// for the first of them.
func (r Report) served(f facts) Check {
	c := Check{Name: servicesCheck, Verdict: OK, Seen: fmt.Sprintf("%d of ours, %d not served", len(r.Services), len(r.Failing))}
	if len(r.InDoubt) > 0 {
		c.Seen += fmt.Sprintf(", %d in doubt", len(r.InDoubt))
		if len(r.Failing)+len(r.Warnings) > 1 { // a single one is named with its finding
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
	if len(r.Untested) > 0 && len(r.Failing)+len(r.Warnings) == 0 {
		c.Seen += "; no request could be tried for " + output.ShortList(r.Untested)
	}
	if len(r.Others) > 0 {
		c.Seen += fmt.Sprintf("; %d not ours, see kubectl baremetal services", len(r.Others))
	}
	switch {
	case f.absent() && !f.nowhereElse():
		return servedByConditions(f)
	case len(r.Failing) > 0:
		c.Verdict = Fail
		// If a check has failed, that is the cause unless the Service has one of its own.
		i := slices.IndexFunc(r.Failing, func(s Service) bool { return Worst(r.Checks) != Fail || s.hasOwnCause() })
		if i >= 0 {
			c.Seen += "; " + r.Failing[i].Service + ": " + r.Failing[i].Why()
			c.Do = r.Failing[i].Remedy()
		}
	case f.effectiveConfig.Hash == "":
		c.Verdict, c.Seen = Unknown, "none gets an address before a configuration is active"
	case f.Reports.TimedOut:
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

// servedByConditions summarizes the Services from their status conditions alone. It is the fallback
// when the installation could not be found.
func servedByConditions(f facts) Check {
	const no = string(metav1.ConditionFalse)
	services, _ := f.services()
	var failed []string
	for _, s := range services {
		isFalse := s.Allocated.Status == no || s.Announced.Status == no
		if isFalse && !s.Idle {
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

// Check returns the finding with the given name, or the zero Check if there is none.
func (r Report) Check(name string) Check {
	if i := slices.IndexFunc(r.Checks, func(c Check) bool { return c.Name == name }); i >= 0 {
		return r.Checks[i]
	}
	return Check{}
}

// Rows returns Checks and Served in display order, in which the first finding that is not OK is the
// most likely cause. Advisory findings and past problems therefore come after failing Services.
// Repeated advice is removed.
func (r Report) Rows() []Check {
	var rows, advisory []Check
	for _, c := range r.Checks {
		advises := c.Verdict == Warn && slices.Contains([]string{VersionsCheck, sameConfigurationCheck, gossipCheck, "drained", "spread", "subnets"}, c.Name)
		if (advises || isPastProblem(c)) && r.Served.Verdict != OK {
			advisory = append(advisory, c)
		} else {
			rows = append(rows, c)
		}
	}
	return withoutRepeatedRemedies(slices.Concat(rows, []Check{r.Served}, advisory))
}

// withoutRepeatedRemedies clears Do in each finding whose advice an earlier one already gives. It
// modifies found.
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

// servicesWithCauses lists the problems of individual Services as one finding for doctor. It only
// warns, because a misconfigured Service does not mean that the installation is broken.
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
