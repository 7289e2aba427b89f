package diagnose

// Metal3 is what the controller has reported about its source of BareMetalHosts.
type Metal3 struct {
	Configured bool
	Seen       string // empty: it has reported nothing
	Advice     string // empty: it reads the hosts
}

// metal3 returns no check where Metal3 is not configured. A broken source is a
// warning, because Services do not depend on it.
func metal3(f Facts) []Check {
	const name = "metal3"
	switch m := f.Metal3; {
	case !m.Configured:
		return nil
	case controller(f).Verdict != OK:
		return []Check{unknown(name, "no leading controller reports on the BareMetalHosts", "")}
	case m.Seen == "":
		return []Check{unknown(name, "the controller has not reported on the BareMetalHosts", "wait a minute; it reports only if it runs the controllers for Nodes")}
	case m.Advice != "":
		return []Check{{name, Warn, m.Seen, m.Advice}}
	default:
		return []Check{{name, OK, m.Seen, ""}}
	}
}
