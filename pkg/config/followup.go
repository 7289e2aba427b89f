package config

// One mistake should produce one error. A value that fails to decode is defaulted or dropped, so a
// check that combines it with other values could report a problem that does not exist. Such checks
// call these functions first.

// readErrors records the paths at which decoding failed.
type readErrors struct {
	invalid    map[string]bool // values with an error in or below them, and misspelt keys
	incomplete map[string]bool // lists and mappings from which an item was dropped
}

func (r *readErrors) markInvalid(path string) {
	if r.invalid == nil {
		r.invalid = map[string]bool{}
	}
	r.invalid[path] = true
}

func (r *readErrors) markIncomplete(path string) {
	if r.incomplete == nil {
		r.incomplete = map[string]bool{}
	}
	r.incomplete[path] = true
}

// readOK reports whether these keys of the mapping at path were read without an error. An absent
// key counts as read.
func (r *readErrors) readOK(path string, keys ...string) bool {
	for _, key := range keys {
		if r.invalid[join(path, key)] {
			return false
		}
	}
	return true
}

// allNamesRead reports whether the list at path was decoded without dropping an item and without an
// error in any item's name. items are the decoded entries.
func (r *readErrors) allNamesRead(path string, items []entity) bool {
	if len(items) == 0 {
		return !r.invalid[path]
	}
	for _, item := range items {
		if !r.readOK(item.at.path, "name") {
			return false
		}
	}
	return !r.incomplete[path]
}
