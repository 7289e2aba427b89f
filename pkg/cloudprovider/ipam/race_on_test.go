//go:build race

package ipam

// slowdown is the largest factor by which the race detector slows the tests.
const slowdown = 20
