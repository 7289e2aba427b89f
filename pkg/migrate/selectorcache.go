package migrate

import (
	"slices"

	"k8s.io/apimachinery/pkg/labels"
)

// selectorCache parses each label selector once. An import matches every selector against all
// pools, sessions or Services, and parsing costs far more than matching.
type selectorCache map[string]parsedSelector

type parsedSelector struct {
	selector labels.Selector
	err      error
}

// parse parses text, which is in kubectl syntax. An invalid selector yields an error, and a
// selector that matches nothing.
func (c selectorCache) parse(text string) (labels.Selector, error) {
	p, found := c[text]
	if !found {
		p.selector, p.err = labels.Parse(text)
		if p.err != nil {
			p.selector = labels.Nothing()
		}
		c[text] = p
	}
	return p.selector, p.err
}

// matches reports whether any of selectors matches the label set.
func (c selectorCache) matches(selectors []string, set labels.Set) bool {
	return slices.ContainsFunc(selectors, func(text string) bool {
		s, _ := c.parse(text)
		return s.Matches(set)
	})
}

// requirements returns the requirements of a selector, which the caller must not modify. valid is
// false if text is not a selector.
func (c selectorCache) requirements(text string) (all labels.Requirements, valid bool) {
	s, _ := c.parse(text)
	return s.Requirements()
}
