package source

import "github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"

// List returns the links that may carry an announcement, virtual ones included,
// sorted by name. It is an error before they were first read.
func (l *Links) List() ([]plan.Link, error) {
	table, err := l.current()
	if err != nil {
		return nil, err
	}
	out := make([]plan.Link, len(table.links))
	for i, link := range table.links {
		out[i] = link.Link
	}
	return out, nil
}
