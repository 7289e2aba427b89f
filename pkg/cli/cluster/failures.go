package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/query"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

// Failed returns empty announcer reports that carry err, classified as a timeout, a missing
// permission or an announcer that has not synced.
func Failed(err error) reports.Set {
	set := reports.Set{Err: err, TimedOut: errors.As(err, new(idleTimeoutError))}
	var notSynced query.NotSynced
	if errors.As(err, &notSynced) {
		set.Waiting = notSynced.Why
	} else {
		// Match the API server's message, because client-go keeps only the text of a port-forward's
		// error.
		set.Forbidden = strings.Contains(err.Error(), "is forbidden")
	}
	return set
}

// maxErrors is how many different errors of announcers are shown.
const maxErrors = 3

// joinFailures combines the errors of several announcers. Equivalent errors appear once, with a
// list of their nodes, and at most maxErrors are included.
func (a *Announcers) joinFailures(failed []PageResult) error {
	slices.SortFunc(failed, func(a, b PageResult) int { return cmp.Compare(a.Node, b.Node) })
	var kinds []string
	first, others := map[string]error{}, map[string][]string{}
	for _, r := range failed {
		t, _ := a.On(r.Node)
		kind := t.errorKey(r.Err)
		if first[kind] == nil {
			kinds = append(kinds, kind)
			first[kind] = r.Err
		} else {
			others[kind] = append(others[kind], r.Node)
		}
	}
	var errs []error
	for _, kind := range kinds[:min(len(kinds), maxErrors)] {
		err := first[kind]
		if nodes := others[kind]; len(nodes) > 0 {
			err = fmt.Errorf("%w (the same on %s)", err, output.ShortList(nodes))
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// wordOrName matches a word of an error, or a name or an IPv4 address.
var wordOrName = regexp.MustCompile(`[\w-]+(\.[\w-]+)*`)

// errorKey returns a key for grouping equivalent errors: the text of err without node and pod names,
// addresses and ports.
func (t Target) errorKey(err error) string {
	return wordOrName.ReplaceAllStringFunc(err.Error(), func(word string) string {
		if word == t.Node || word == t.pod || strings.ContainsAny(word, "0123456789") {
			return ""
		}
		return word
	})
}
