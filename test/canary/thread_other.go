//go:build !linux

package canary

// Other systems get one thread, which runs on any CPU.

func cpus() []int { return []int{0} }
func pin(int)     {}
