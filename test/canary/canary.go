// Package canary tells whether the machine that runs the tests stood still.
//
// The product takes a node that is silent for its detection time for dead. If a busy machine
// does not run a lab's processes for that long, the product is right to fail over, and a
// trial that expected something else proves nothing. Such a trial is void. No other failure
// is ever repeated.
//
// A canary is a small Go process beside the lab. It has a thread on each CPU that asks to be
// woken fifty times a second, and notes how late that was. So it suffers what the lab's
// processes suffer: a host that pauses the machine or takes one CPU away, and a long queue for
// a CPU. Load alone is no stall, even if it makes all work slow. The canary knows nothing of
// the product, so neither a fault of the product nor a process that a test stops on purpose
// can make a trial void.
package canary

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"time"
)

// A Canary watches the machine from Start to Stop. One that cannot run says so on the
// standard error and reports no stall, so every failure counts.
type Canary struct {
	mu        sync.Mutex
	process   *exec.Cmd // nil if it does not run
	questions io.WriteCloser
	answers   io.Reader
}

// Start runs the calling program again as a canary, and returns when that watches.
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

// Longest returns the longest stall that ended after a time, or that still lasts.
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

// Stop ends the canary. It also ends by itself with the program that started it.
func (c *Canary) Stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.process != nil {
		_, _ = c.questions.Close(), c.process.Wait()
		c.process = nil
	}
}
