//go:build !linux

package canary

import "time"

// Other systems get one thread, which runs on any CPU.

func cpus() []int           { return []int{0} }
func pin(int)               {}
func sleep(d time.Duration) { time.Sleep(d) }
