package diagnose

import "fmt"

const conntrackRemedy = "find the source of the connections, or raise net.netfilter.nf_conntrack_max; " +
	"kube-proxy sets that sysctl from its option conntrack.maxPerCore"

// fullConntrack warns about nodes whose conntrack table is full. A full table does not prove that
// requests fail, because the kernel first evicts entries that have seen no reply.
func fullConntrack(f facts) []Check {
	var seen []string
	for _, s := range f.summaries {
		if usage := s.Conntrack; usage.Full() {
			seen = append(seen, fmt.Sprintf("%s: the conntrack table has %d of %d entries, and a full table drops new connections",
				s.Node, usage.Entries, usage.Limit))
		}
	}
	if len(seen) == 0 {
		return nil
	}
	return []Check{{"conntrack", Warn, lines(seen), conntrackRemedy}}
}
