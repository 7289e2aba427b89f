package diagnose

import (
	"fmt"
	"slices"
)

// markTried sets Tried for each Service whose IPs were all probed along the clients' path.
func markTried(services []Service, attempts []attempt) {
	addresses := map[string]int{} // the number of probed IPs, by Service
	for _, a := range attempts {
		for _, service := range a.Verdict.Services {
			if a.tried(service) {
				addresses[service]++
			}
		}
	}
	for i := range services {
		s := &services[i]
		s.Tried = len(s.Addresses) > 0 && addresses[s.Service] >= len(s.Addresses)
	}
}

func countTried(services []Service) (n int) {
	for i := range services {
		if services[i].Tried {
			n++
		}
	}
	return n
}

// describeTried returns a phrase such as "tried 8 of 20" for the probed Services, and mentions
// --try-all if they were a sample.
func (f facts) describeTried(services []Service) string {
	text := fmt.Sprintf("tried %d of %d", countTried(services), len(services))
	if f.Sampled {
		text += ", the most recently changed (--try-all tries all)"
	}
	return text
}

// untestedServices returns the Services that were selected for probing, but of which no port could
// be probed.
func untestedServices(attempts []attempt) (names []string) {
	tested := map[string]bool{}
	for _, a := range attempts {
		for _, service := range a.Verdict.Services {
			tested[service] = tested[service] || a.tried(service)
			names = append(names, service)
		}
	}
	return slices.DeleteFunc(distinct(names), func(name string) bool { return tested[name] })
}
