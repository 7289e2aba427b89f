package lbrequest

import (
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// BooleanNames returns the names of our Service annotations whose value must be "true" or "false".
func BooleanNames() []string {
	return []string{config.AnnotationMarkDeadPods, config.AnnotationEgress, config.AnnotationStayWithPod}
}

// knownNames returns the names of all our Service annotations.
func knownNames() []string {
	return slices.Concat(AnnotationNames(nil), BooleanNames(), []string{config.AnnotationIgnore, config.AnnotationDecline})
}

// UnknownNames returns the sorted names in a Service's annotations that have our prefix but mean
// nothing on a Service, or that are near misses of a request in our dialect or one of dialects.
func UnknownNames(annotations map[string]string, dialects []config.Dialect) []string {
	var out, known []string
	for name := range annotations {
		if !strings.HasPrefix(name, prefix) {
			continue
		}
		if known == nil {
			known = knownNames()
		}
		if !slices.Contains(known, name) {
			out = append(out, name)
		}
	}
	out = append(out, nearMisses(annotations, dialects)...)
	slices.Sort(out)
	return out
}

// NameHint returns a message suffix that suggests the annotation which a result of UnknownNames most
// likely means, as a misspelling or as another product's name. It returns "" if none is close.
func NameHint(unknown string, dialects []config.Dialect) string {
	var meant string
	if strings.HasPrefix(unknown, prefix) {
		meant = meaningOf(strings.TrimPrefix(unknown, prefix))
	} else {
		meant = nearest(unknown, requestNames(dialects))
	}
	if meant == "" {
		return ""
	}
	return " (did you mean " + meant + "?)"
}

// meaningOf returns our annotation that the part of an unknown name after our prefix most likely
// means, or "".
func meaningOf(suffix string) string {
	var names []string
	meaning := map[string]string{}
	add := func(annotations []string, meant string) {
		for _, annotation := range annotations {
			_, name, _ := strings.Cut(annotation, "/")
			names = append(names, name)
			meaning[name] = meant
		}
	}
	for _, name := range knownNames() {
		add([]string{name}, name)
	}
	for _, d := range config.Dialects() {
		other := annotationsOf(d)
		add(other.addresses, AnnotationAddresses)
		add(other.pools, AnnotationPool)
		add(other.sharing, AnnotationSharingKey)
	}
	return meaning[config.Suggest(suffix, names)]
}
