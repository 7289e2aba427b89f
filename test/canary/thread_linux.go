package canary

import (
	"syscall"
	"unsafe"
)

// A mask has one bit for each CPU. See sched_setaffinity(2).
type mask [16]uint64

func (m *mask) call(trap uintptr) syscall.Errno {
	_, _, errno := syscall.RawSyscall(trap, 0, unsafe.Sizeof(*m), uintptr(unsafe.Pointer(m)))
	return errno
}

// watched limits the threads on a big machine, where a stall of a single CPU matters little.
const watched = 8

// cpus returns the CPUs to watch, chosen from this process's affinity mask.
func cpus() []int {
	var m mask
	if m.call(syscall.SYS_SCHED_GETAFFINITY) != 0 {
		return []int{0}
	}
	var all []int
	for cpu := 0; cpu < 64*len(m) && len(all) < watched; cpu++ {
		if m[cpu/64]&(1<<(cpu%64)) != 0 {
			all = append(all, cpu)
		}
	}
	return all
}

// pin keeps the calling thread on one CPU. If that is refused, it watches wherever it runs.
func pin(cpu int) {
	var m mask
	m[cpu/64] = 1 << (cpu % 64)
	_ = m.call(syscall.SYS_SCHED_SETAFFINITY)
}
