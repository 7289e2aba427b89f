package dump

import (
	"regexp"
)

const maskedAs = "MASKED"

// A key that matches secretWords has a secret value, unless it also matches secretNames. Such keys
// only refer to a Secret, and a bug report should show which one.
var (
	secretWords = regexp.MustCompile(`(?i)password|passwd|passphrase|passcode|pwd|token|credential|authorization|cookie|secret|` +
		`(?:api|access|private|encryption|signing|ssh|client|auth|shared|master|account|session)[-_. ]?key|` +
		`(?:^|[-_.])(?:pass|pw|psk|auth)(?:$|[-_.])`)
	secretNames = regexp.MustCompile(`(?i)^(?:(?:\w*\.)*passwordSecrets?|secretName|imagePullSecrets|secretRef|secretKeyRef|secrets|automountServiceAccountToken|serviceAccountToken|credentialsName)$`)
)

// dropped lists the annotations that contain a copy of the whole object. They are masked entirely.
var dropped = map[string]bool{
	"kubectl.kubernetes.io/last-applied-configuration": true,
	"objectset.rio.cattle.io/applied":                  true,
}

// A masker masks one JSON document. It caches the results of isSecret and maskText, because their
// patterns are slow, and a plan repeats the same keys and node names thousands of times.
type masker struct {
	isSecret func(name string) bool
	maskText func(text string) string
}

func newMasker() masker { return masker{memoize(isSecret), memoize(maskText)} }

// memoize returns f with a cache of its results. The result is not safe for concurrent use.
func memoize[V any](f func(string) V) func(string) V {
	cache := map[string]V{}
	return func(key string) V {
		value, ok := cache[key]
		if !ok {
			value = f(key)
			cache[key] = value
		}
		return value
	}
}

// mask replaces the secrets in a decoded JSON value, which was found under the key name. It masks
// the values of keys, environment variables and flags whose names suggest a secret, and secrets
// inside strings. Maps and lists are modified in place.
func (m masker) mask(name string, value any) any {
	switch v := value.(type) {
	case map[string]any:
		return m.maskObject(v)
	case []any:
		return m.maskList(name, v)
	case string:
		if m.isSecret(name) {
			return maskedAs
		}
		return m.maskText(v)
	}
	if _, isFlag := value.(bool); isFlag || value == nil || !m.isSecret(name) {
		return value
	}
	return maskedAs // a number
}

// maskList masks the secrets in a JSON array under the key name, in place. It also masks the item
// after a flag such as --password.
func (m masker) maskList(name string, list []any) any {
	follows := false
	for i, item := range list {
		flag, isText := item.(string)
		list[i] = m.mask(name, item)
		if follows && isText {
			list[i] = maskedAs
		}
		follows = isText && len(flag) > 1 && flag[0] == '-' && m.isSecret(flag)
	}
	return list
}

func (m masker) maskObject(v map[string]any) any {
	delete(v, "managedFields")
	for key, inner := range v {
		switch {
		case dropped[key]:
			v[key] = maskedAs
		default:
			v[key] = m.mask(key, inner)
		}
	}
	for _, key := range []string{"name", "key"} { // name/value pairs, such as environment variables
		if name, ok := v[key].(string); ok && m.isSecret(name) && v["value"] != nil {
			v["value"] = maskedAs
		}
	}
	return v
}

func isSecret(name string) bool {
	return secretWords.MatchString(name) && !secretNames.MatchString(name)
}
