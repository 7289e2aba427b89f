package config

import (
	"slices"
	"strings"
	"unicode"
)

// foreignKeyNames maps other products' normalized key names to our equivalents.
var foreignKeyNames = map[string]string{
	"addresspool":           "pools",
	"addresspools":          "pools",
	"bgpadvertisement":      "advertisements",
	"bgpadvertisements":     "advertisements",
	"blocks":                "addresses",
	"cidr":                  "addresses",
	"cidrs":                 "addresses",
	"class":                 "loadBalancerClass",
	"conflict":              "conflictDetection",
	"disabled":              "state",
	"ebgpmultihop":          "multihop",
	"enablegracefulrestart": "gracefulRestart",
	"interface":             "interfaces",
	"ipaddresspool":         "pools",
	"ipaddresspools":        "pools",
	"iprange":               "addresses",
	"ips":                   "addresses",
	"l2":                    "layer2",
	"l2advertisement":       "advertisements",
	"l2advertisements":      "advertisements",
	"myasn":                 "localASN",
	"namespaceselectors":    "namespaceSelector",
	"neighbors":             "peers",
	"nodeselectors":         "nodeSelector",
	"peeraddress":           "address",
	"peerasn":               "asn",
	"peerport":              "port",
	"range":                 "addresses",
	"ranges":                "addresses",
	"servicenamespaces":     "namespaces",
	"serviceselectors":      "serviceSelector",
}

// normalizeKey normalizes name for fuzzy matching: it converts to lower case and removes hyphens,
// underscores and spaces.
func normalizeKey(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '-' || r == '_' || unicode.IsSpace(r) {
			return -1
		}
		return r
	}, strings.ToLower(name))
}

// Suggest returns the entry of known that name most likely means, as a misspelling or as another
// product's term. It returns "" if no entry is close.
func Suggest(name string, known []string) string {
	squashed := normalizeKey(shorten(name))
	if ours := foreignKeyNames[squashed]; slices.Contains(known, ours) {
		return ours
	}
	best, least := "", 3
	for _, candidate := range known {
		d := EditDistance(squashed, normalizeKey(candidate), least)
		if d < least && 2*d < len(candidate) {
			best, least = candidate, d
		}
	}
	return best
}

// EditDistance returns the Levenshtein distance between a and b, or limit if that is lower.
func EditDistance(a, b string, limit int) int {
	if max(len(a)-len(b), len(b)-len(a)) >= limit {
		return limit
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replaced := diagonal
			if a[i] != b[j] {
				replaced++
			}
			diagonal = row[j+1]
			row[j+1] = min(replaced, row[j]+1, row[j+1]+1)
		}
		if slices.Min(row) >= limit {
			return limit // no later row has a lower entry
		}
	}
	return min(row[len(b)], limit)
}
