package kube

import "unique"

// intern returns a canonical copy of text, so that equal strings share memory. Thousands of objects
// repeat the same labels, namespaces and Node names, and the decoder allocates each occurrence
// separately.
func intern(text string) string { return unique.Make(text).Value() }

// internLabels returns a copy of labels with interned keys and values. An empty map is returned as
// is.
func internLabels(labels map[string]string) map[string]string {
	if len(labels) == 0 {
		return labels
	}
	out := make(map[string]string, len(labels))
	for key, value := range labels {
		out[intern(key)] = intern(value)
	}
	return out
}
