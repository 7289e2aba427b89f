package nft

import (
	"slices"
	"time"

	"github.com/google/nftables"
)

// Layout describes a table's sets, chains and rules, but not the elements of the sets. A Layout
// without chains means that the table should not exist.
type Layout struct {
	Sets   []Set
	Chains []Chain
}

// Set declares an nftables set, or a map if Value is given. Its elements have timeouts.
type Set struct {
	Name       string
	Key, Value nftables.SetDatatype

	// Dynamic is the timeout of elements that rules add. It is zero if no rule adds elements.
	Dynamic time.Duration
}

// Chain is a list of rules.
type Chain struct {
	Name  string
	Hook  *Hook // nil for a regular chain, which other chains jump to
	Rules []Expr
}

// Hook attaches a base chain to a netfilter hook.
type Hook struct {
	Type     nftables.ChainType
	Number   nftables.ChainHook
	Priority nftables.ChainPriority
}

// Filter returns the Hook for a base chain of type filter.
func Filter(number nftables.ChainHook, priority nftables.ChainPriority) *Hook {
	return &Hook{nftables.ChainTypeFilter, number, priority}
}

// Add appends one rule, made of parts, to the chain.
func (c *Chain) Add(parts ...Expr) { c.Rules = append(c.Rules, All(parts...)) }

// Add appends one rule, made of parts, to the layout's chain named chain.Name. If there is no such
// chain, it adds chain first.
func (l *Layout) Add(chain Chain, parts ...Expr) {
	i := slices.IndexFunc(l.Chains, func(c Chain) bool { return c.Name == chain.Name })
	if i < 0 {
		i = len(l.Chains)
		l.Chains = append(l.Chains, chain)
	}
	l.Chains[i].Add(parts...)
}

// Declare adds sets to the layout, skipping any whose name is already declared.
func (l *Layout) Declare(sets ...Set) {
	for _, s := range sets {
		if !l.Has(s.Name) {
			l.Sets = append(l.Sets, s)
		}
	}
}

// Has reports whether the layout declares the named set.
func (l *Layout) Has(set string) bool {
	return slices.ContainsFunc(l.Sets, func(s Set) bool { return s.Name == set })
}
