package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

// A Process is a program on one of the lab's hosts. Another program attached to the same lab may
// have started it.
type Process struct {
	Host string `json:"host"`
	Name string `json:"name"`
	processID

	Argv []string `json:"argv"`
	Env  []string `json:"env,omitempty"` // added to the parent's environment

	// Own marks what the lab itself runs: control plane, kube-proxy, machines.
	Own bool `json:"own,omitempty"`

	// LogPath is the file that gets what the process prints. A process that is
	// started again appends to it.
	LogPath string `json:"log"`

	child *child // nil when another program started it
}

// child contains the exit status, which only the parent of a process can read.
type child struct {
	exited chan struct{}
	err    error // of exec.Cmd.Wait; valid once exited is closed
}

// file returns the base name of the process's files, which is unique within the lab.
func (p *Process) file() string { return p.Host + "." + p.Name }

// Running reports whether the process has not exited yet. A paused process counts as running.
func (p *Process) Running() bool { return p.alive() }

// Signal sends sig. It returns os.ErrProcessDone if the process has exited, even if its PID has
// been reused.
func (p *Process) Signal(sig syscall.Signal) error {
	if err := p.signal(sig); err != nil {
		return fmt.Errorf("send %v to %s on %s: %w", sig, p.Name, p.Host, err)
	}
	return nil
}

// Pause freezes the process with SIGSTOP.
func (p *Process) Pause() error { return p.Signal(syscall.SIGSTOP) }

// Resume lets a paused process go on.
func (p *Process) Resume() error { return p.Signal(syscall.SIGCONT) }

// Kill sends SIGKILL and waits for the process to exit. It is not an error if the process has
// already exited.
func (p *Process) Kill() error {
	if err := p.Signal(syscall.SIGKILL); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), expect.Scaled(killTimeout))
	defer cancel()
	return p.waitGone(ctx)
}

// Stop sends SIGTERM and returns the result of Wait. If ctx is done first, it kills the process and
// returns an error.
func (p *Process) Stop(ctx context.Context) error {
	if err := p.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	err := p.Wait(ctx)
	if ctx.Err() != nil && p.Running() {
		return errors.Join(fmt.Errorf("%s on %s did not end by SIGTERM and was killed", p.Name, p.Host), p.Kill())
	}
	return err
}

// Wait waits for the process to exit. It reports a failed exit status only if the caller is the
// parent.
func (p *Process) Wait(ctx context.Context) error {
	if err := p.waitGone(ctx); err != nil {
		return err
	}
	if p.child != nil && p.child.err != nil {
		return fmt.Errorf("%s on %s: %w", p.Name, p.Host, p.child.err)
	}
	return nil
}

func (p *Process) waitGone(ctx context.Context) error {
	if p.child != nil {
		select {
		case <-p.child.exited:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("wait for the end of %s on %s: %w", p.Name, p.Host, ctx.Err())
		}
	}
	return poll(ctx, "the end of "+p.Name+" on "+p.Host, func() (bool, error) { return !p.Running(), nil })
}

// Log returns everything that the process has printed so far.
func (p *Process) Log() string {
	b, err := os.ReadFile(p.LogPath)
	if err != nil {
		return fmt.Sprintf("(%v)", err)
	}
	return string(b)
}

// WaitLog waits until the process has printed text. It gives up when the
// process ends.
func (p *Process) WaitLog(ctx context.Context, text string) error {
	return poll(ctx, fmt.Sprintf("%q in the log of %s on %s", text, p.Name, p.Host), func() (bool, error) {
		running := p.Running()
		if strings.Contains(p.Log(), text) {
			return true, nil
		}
		if !running {
			return false, fmt.Errorf("%s on %s has ended; its last words:\n%s", p.Name, p.Host, tail(p.Log(), 20))
		}
		return false, nil
	})
}

func tail(text string, lines int) string {
	all := strings.Split(strings.TrimRight(text, "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// poll calls done until it returns true or an error, or ctx is done. what describes the awaited
// condition in errors.
func poll(ctx context.Context, what string, done func() (bool, error)) error {
	for begin := time.Now(); ; {
		ok, err := done()
		if err != nil {
			return fmt.Errorf("wait for %s: %w", what, err)
		}
		if ok {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w", what, ctx.Err())
		case <-time.After(expect.Pause(begin)):
		}
	}
}

// sleep waits for a time, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// Usage is the resource usage of a process.
type Usage struct {
	CPU    time.Duration // since its start
	Memory uint64        // resident bytes now
}

// Usage returns the process's CPU time and resident memory.
func (p *Process) Usage() (Usage, error) {
	if !p.Running() {
		return Usage{}, fmt.Errorf("usage of %s on %s: %w", p.Name, p.Host, os.ErrProcessDone)
	}
	return p.usage()
}
