package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

const ctrlC = "\x03"

// A session is a program that runs on its own terminal.
type session struct {
	*exec.Cmd
	screen *os.File
}

// startSession runs bash with args, in an empty directory. The plugin is on its PATH, and so are
// the given shell scripts.
func startSession(t *testing.T, scripts map[string]string, args ...string) session {
	t.Helper()
	bin := t.TempDir()
	self, err := os.Executable()
	noError(t, err)
	noError(t, os.Symlink(self, filepath.Join(bin, "kubectl-baremetal")))
	for name, script := range scripts {
		noError(t, os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script), 0o700))
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	screen, terminal := openTerminal(t)
	defer terminal.Close()

	// Tests that run in the background inherit an ignored SIGINT.
	cmd := exec.CommandContext(ctx, "env", append([]string{"--default-signal=INT", "bash", "--norc"}, args...)...)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "HOME=" + cmd.Dir, "PS1=prompt>", "KUBECONFIG=" + newAPI(t).serve(t)}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	noError(t, cmd.Start())
	return session{cmd, screen}
}

// readUntil returns the output up to the next occurrence of text.
func (s session) readUntil(t *testing.T, text string) string {
	t.Helper()
	var out strings.Builder
	for !strings.HasSuffix(out.String(), text) {
		if _, err := io.CopyN(&out, s.screen, 1); err != nil {
			t.Fatalf("%q is missing in:\n%s", text, &out)
		}
	}
	return out.String()
}

// wait returns the remaining output, once the program has exited.
func (s session) wait() string {
	out, _ := io.ReadAll(s.screen) // reading a closed terminal returns EIO
	_ = s.Wait()                   // callers check ProcessState
	return string(out)
}

// stuckAnnouncer returns the flag for an announcer that never completes a drain.
func stuckAnnouncer(t *testing.T) string {
	p := samples.Plan(t)
	return "--announcer-url=" + samples.Announcer(t, func(int) debugapi.Plan { return p })
}

func TestCtrlCStopsTheRebootRecipe(t *testing.T) {
	page, err := os.ReadFile("../../docs/operations.md")
	noError(t, err)
	recipe := regexp.MustCompile("(?s)## Reboot a node.*?```sh\n(.*?)```").FindStringSubmatch(string(page))[1]
	recipe = strings.ReplaceAll(recipe, "n1", "n2")
	drains := regexp.MustCompile(`baremetal (drain n2(?: --\S+)*)`).FindAllStringSubmatch(recipe, -1)
	if len(drains) != 3 {
		t.Fatalf("want three drains in:\n%s", recipe)
	}
	for _, match := range drains {
		// The chosen drain is the real plugin. All other steps succeed at once.
		drain := match[1]
		scripts := map[string]string{
			"kubectl": fmt.Sprintf(`[ "$*" != "baremetal %[1]s" ] || exec kubectl-baremetal %[1]s %[2]s; echo "STEP $*"`, drain, stuckAnnouncer(t)),
			"ssh":     `echo "STEP $*"`,
		}
		t.Run("terminal/"+drain, func(t *testing.T) {
			s := startSession(t, scripts, "-i")
			s.readUntil(t, "prompt>")
			fmt.Fprint(s.screen, recipe)
			s.readUntil(t, "To undo")
			fmt.Fprint(s.screen, ctrlC)
			out := s.readUntil(t, "prompt>")
			fmt.Fprintln(s.screen, "exit")
			s.wait()
			if strings.Contains(out, "STEP") || s.ProcessState.ExitCode() != 130 {
				t.Errorf("%s, after Ctrl-C and:\n%s", s.ProcessState, out)
			}
		})
		t.Run("script/"+drain, func(t *testing.T) {
			s := startSession(t, scripts, "-c", recipe+"echo STEP for the next node")
			s.readUntil(t, "To undo")
			fmt.Fprint(s.screen, ctrlC)
			if out := s.wait(); strings.Contains(out, "STEP") || s.ProcessState.String() != "signal: interrupt" {
				t.Errorf("%s, after Ctrl-C and:\n%s", s.ProcessState, out)
			}
		})
	}
}

// In "script 2>&1 | tee log", Ctrl-C also kills tee, so the plugin's last message goes to a closed pipe.
func TestCtrlCStopsAScriptWhoseOutputIsPiped(t *testing.T) {
	s := startSession(t, nil, "-c", "exec 2> >(true); wait $!; kubectl-baremetal drain n2 "+stuckAnnouncer(t)+" || true; echo STEP")
	s.readUntil(t, "To undo")
	fmt.Fprint(s.screen, ctrlC)
	if out := s.wait(); strings.Contains(out, "STEP") || s.ProcessState.String() != "signal: interrupt" {
		t.Errorf("%s, after Ctrl-C and:\n%s", s.ProcessState, out)
	}
}

func TestExitStatusAfterASignal(t *testing.T) {
	for _, c := range []struct {
		name, setup, command, started string
		signal                        os.Signal
		want                          string
	}{
		{"ui", "", "ui --listen 127.0.0.1:0", "Ctrl-C", os.Interrupt, "exit status 0"},
		{"watch", "", "services -A --watch", "SERVICE", os.Interrupt, "exit status 0"},
		{"SIGTERM", "", "drain n2", "To undo", syscall.SIGTERM, "exit status 1"},
		{"started with SIGINT ignored", "trap '' INT;", "drain n2", "To undo", os.Interrupt, "exit status 130"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := startSession(t, nil, "-c", c.setup+"exec kubectl-baremetal "+c.command+" "+stuckAnnouncer(t))
			s.readUntil(t, c.started)
			noError(t, s.Process.Signal(c.signal))
			if out := s.wait(); s.ProcessState.String() != c.want {
				t.Errorf("%s, want %s:\n%s", s.ProcessState, c.want, out)
			}
		})
	}
}

// A drain returns no error if it is interrupted while it waits for the first count of connections.
func TestCtrlCKillsACommandThatReturnsNoError(t *testing.T) {
	p := samples.Plan(t)
	p.World.Members[1].Draining = true
	p.Answering, p.BGP = nil, nil
	p.Datapath = &debugapi.Datapath{}
	url := samples.Announcer(t, func(int) debugapi.Plan {
		time.Sleep(500 * time.Millisecond)
		return p
	})
	s := startSession(t, nil, "-c", "exec kubectl-baremetal drain n2 --announcer-url "+url)
	s.readUntil(t, "it announces nothing")
	fmt.Fprint(s.screen, ctrlC)
	if out := s.wait(); strings.Contains(out, "kubectl baremetal:") || s.ProcessState.String() != "signal: interrupt" {
		t.Errorf("%s, after Ctrl-C and:\n%s", s.ProcessState, out)
	}
}
