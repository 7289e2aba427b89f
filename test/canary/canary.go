// Package canary detects stalls of the machine that runs the tests.
//
// The product considers a node dead once it has been unresponsive for the detection time. If a busy
// machine does not schedule a lab's processes for that long, a failover is correct, and a test
// attempt that expected none proves nothing. Such an attempt is void and is retried. No other
// failure is ever retried.
//
// A canary is a small Go process that runs beside the lab. On each CPU, a thread wakes up fifty
// times a second and records how late it is. It therefore sees the same stalls as the lab: a
// hypervisor that pauses the machine or one CPU, or a long run queue. Load alone is not a stall,
// even if it slows everything down. The canary is independent of the product, so neither a product
// bug nor a process that a test pauses on purpose can void an attempt.
package canary

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"time"
)

// A Canary measures stalls from Start to Stop. If it cannot run, it prints the error to stderr and
// reports no stalls, so every failure counts.
type Canary struct {
	mu        sync.Mutex
	process   *exec.Cmd // nil if it does not run
	questions io.WriteCloser
	answers   io.Reader
}

// Start re-executes the calling program as a canary, and returns once it is measuring.
func Start() *Canary {
	c := &Canary{}
	if err := c.start(); err != nil {
		fmt.Fprintln(os.Stderr, "canary:", err)
	}
	c.Longest(time.Now())
	return c
}

func (c *Canary) start() error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(program)
	cmd.Env, cmd.Stderr = []string{roleVariable + "=1", "GORACE=atexit_sleep_ms=0"}, os.Stderr
	if c.questions, err = cmd.StdinPipe(); err != nil {
		return err
	}
	if c.answers, err = cmd.StdoutPipe(); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	c.process = cmd
	return nil
}

// Longest returns the duration of the longest stall that ended after since, or is still going on.
func (c *Canary) Longest(since time.Time) (longest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.process == nil {
		return 0
	}
	_, err := fmt.Fprintln(c.questions, since.UnixNano())
	if err == nil {
		_, err = fmt.Fscanln(c.answers, &longest)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "canary:", err)
	}
	return longest
}

// Stop terminates the canary. A canary also exits when its parent does.
func (c *Canary) Stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.process != nil {
		_, _ = c.questions.Close(), c.process.Wait()
		c.process = nil
	}
}
