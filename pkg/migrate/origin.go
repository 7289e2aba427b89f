package migrate

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// sourceMap maps the entries of the generated configuration to their source objects, so that
// validation errors and warnings can point to the user's input.
type sourceMap struct {
	pools    []pool
	adverts  []advertisement
	peers    []peer
	profiles []bfdProfile
}

// configPath matches a path in the generated configuration, such as "pools[2] (gold).addresses[0]".
// It captures the list, the index and the keys that follow.
var configPath = regexp.MustCompile(`\b(pools|advertisements|bgp\.peers|bgp\.bfdProfiles)\[(\d+)\](?: \([^)]*\))?((?:\.\w+)*)(?:\[\d+\])?(?:, line \d+)?`)

// origin returns the source object of entry i in the named list of the generated configuration,
// such as "pools", or nil if it is unknown.
func (w sourceMap) origin(list string, i int) *object {
	switch {
	case list == "pools" && i < len(w.pools):
		return w.pools[i].from
	case list == "advertisements" && i < len(w.adverts):
		return w.adverts[i].from
	case list == "bgp.peers" && i < len(w.peers):
		return w.peers[i].from
	case list == "bgp.bfdProfiles" && i < len(w.profiles):
		return w.profiles[i].from
	}
	return nil
}

// trace converts an error or warning at path in the generated configuration to a Remark that points
// to its cause in the sources. If the cause is unknown, the Remark keeps path.
func (w sourceMap) trace(path, message string) Remark {
	m := configPath.FindStringSubmatch(path)
	if m == nil {
		return Remark{Path: "the new configuration: " + path, Message: w.rename(message)}
	}
	i, _ := strconv.Atoi(m[2])
	from := w.origin(m[1], i)
	if from == nil {
		return Remark{Path: "the new configuration: " + path, Message: w.rename(message)}
	}
	r, _ := from.sourceOf(m[1] + "[]" + m[3])
	r.Message = w.rename(message)
	return r
}

// rename replaces the paths of the generated configuration in message with the corresponding
// positions in the sources.
func (w sourceMap) rename(message string) string {
	return configPath.ReplaceAllStringFunc(message, func(text string) string {
		m := configPath.FindStringSubmatch(text)
		i, _ := strconv.Atoi(m[2])
		if from := w.origin(m[1], i); from != nil {
			r, _ := from.sourceOf(m[1] + "[]" + m[3])
			return strings.TrimSpace(r.Path + " (" + r.where() + ")")
		}
		return text
	})
}

// sourceOf searches o for the source key that converts to the given key of our configuration, such
// as "pools[].addresses", and returns its position. If there is none, it returns o's position and
// false.
func (o *object) sourceOf(target string) (Remark, bool) {
	for _, name := range o.keys() {
		k, is := lookupKey(o.schema, name)
		_, value := o.pair(name)
		if is && strings.Split(k.detail, ";")[0] == target {
			return o.at(name), true
		}
		if is && value.Kind == yaml.MappingNode && !isPlaceholder(value) {
			if r, found := o.inner(name, value).sourceOf(target); found {
				return r, true
			}
		}
	}
	return o.at(""), false
}

// rejected converts an error from validating the generated configuration to Faults that point to
// the sources.
func (w sourceMap) rejected(err error) Faults {
	var errs config.Errors
	if !errors.As(err, &errs) {
		return Faults{{Path: "the new configuration", Message: err.Error()}}
	}
	var out Faults
	for _, e := range errs {
		out = append(out, w.trace(e.Path, e.Message))
	}
	return slices.Clip(out)
}
