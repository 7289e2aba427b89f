package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
)

// ShutdownTime is the time from SIGTERM to power-off on a node that shuts down quickly.
const ShutdownTime = 4 * time.Second

// KillNode is a power failure: the node's links lose their carrier, and nothing runs on
// it any more. Only ReviveNode brings it back.
func (l *Lab) KillNode(ctx context.Context, node string) error {
	h, err := l.node(node)
	if err != nil {
		return err
	}
	return l.killHost(ctx, h)
}

func (l *Lab) killHost(ctx context.Context, h Host) error {
	if err := l.Cut(ctx, h.Name); err != nil {
		return err
	}
	if err := l.killAll(h.Namespace); err != nil {
		return err
	}
	// Otherwise its kernel would answer after Heal or SwitchOn, and on the links that a test has added.
	down := []string{"link set group default down"}
	return errors.Join(ip(ctx, h.Namespace, down), l.removeGroups(h))
}

// ShutDownNode shuts a node down as systemd does if the kubelet has no shutdownGracePeriod. The
// kubelet and containerd exit. Then containerd's shims exit, so that nothing reads the containers'
// logs, and all containers get SIGTERM. The API server is not notified. The kernel keeps responding
// and forwarding for powerFor. ShutDownNode returns after the power-off, with the time of the
// SIGTERM.
func (l *Lab) ShutDownNode(ctx context.Context, node string, powerFor time.Duration) (terminated time.Time, err error) {
	return l.shutDown(ctx, node, powerFor, false)
}

// ShutDownNetworkFirst is like ShutDownNode, but removes the node's addresses and sets its links down
// before the SIGTERM. ifupdown does that, as does systemd-networkd with DHCP. It returns the time at
// which the network stopped.
func (l *Lab) ShutDownNetworkFirst(ctx context.Context, node string, powerFor time.Duration) (disconnected time.Time, err error) {
	return l.shutDown(ctx, node, powerFor, true)
}

// shutDown returns after the power-off, with the time of the first step that affects clients.
func (l *Lab) shutDown(ctx context.Context, node string, powerFor time.Duration, networkFirst bool) (affected time.Time, err error) {
	h, err := l.node(node)
	if err != nil {
		return affected, err
	}
	if !l.isOn(node) {
		return affected, fmt.Errorf("%s is off already", node)
	}
	affected, err = l.stopPrograms(ctx, h, networkFirst)
	if err == nil {
		err = sleep(ctx, powerFor)
	}
	// Whatever went wrong, the node does not stay half off.
	if err := errors.Join(err, l.KillNode(context.WithoutCancel(ctx), node)); err != nil {
		return affected, fmt.Errorf("shut %s down: %w", node, err)
	}
	return affected, nil
}

// stopPrograms does the steps of a shutdown up to the containers' SIGTERM. It returns the time of the
// first step that affects clients.
func (l *Lab) stopPrograms(ctx context.Context, h Host, networkFirst bool) (affected time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, killTimeout)
	defer cancel()
	if err := l.stopDaemons(ctx, h.Name); err != nil {
		return affected, err
	}
	if networkFirst {
		affected = time.Now()
		if err := l.stopNetwork(ctx, h); err != nil {
			return affected, err
		}
	}
	if err := l.killShims(h.Name); err != nil {
		return affected, err
	}
	containers, err := l.containers(h.Name)
	err = errors.Join(err, signalAll(containers, syscall.SIGTERM))
	return cmp.Or(affected, time.Now()), err
}

// stopDaemons stops a node's kubelet and containerd. The containers keep running.
func (l *Lab) stopDaemons(ctx context.Context, node string) error {
	containerd, err := exec.LookPath("containerd")
	if err != nil {
		return err
	}
	first, err := l.find(node, l.state.Binaries[nodeProgram], "boot")
	if err != nil {
		return err
	}
	if err := first.Pause(); err != nil { // it would start them again
		return err
	}
	for _, program := range []string{l.state.Binaries["kubelet"], containerd} {
		p, err := l.find(node, program)
		if err != nil {
			return err
		}
		if err := p.Stop(ctx); err != nil {
			return err
		}
	}
	return nil
}

// stopNetwork removes the addresses of a node's links, and sets the links down.
func (l *Lab) stopNetwork(ctx context.Context, h Host) error {
	var commands []string
	for _, k := range l.links(h) {
		commands = append(commands, "address flush dev "+k.device, "link set "+k.device+" down")
	}
	return ip(ctx, h.Namespace, commands)
}

// killShims kills containerd's shims on a node, and waits until they have exited.
func (l *Lab) killShims(node string) error {
	shims, err := l.shims(node)
	if err != nil {
		return err
	}
	for _, id := range shims {
		if err := (&Process{Host: node, Name: shimProgram, processID: id}).Kill(); err != nil {
			return err
		}
	}
	return nil
}

// shimProgram is the name of containerd's shims, as the kernel truncates it.
const shimProgram = "containerd-shim"

// shims returns the processes that read the logs of a node's containers.
func (l *Lab) shims(node string) ([]processID, error) {
	inside, err := processesIn(l.namespace(node))
	return slices.DeleteFunc(inside, func(p processID) bool { return !p.isNamed(shimProgram) }), err
}

// containers returns the processes in a node's containers. It includes processes from Start,
// because on a real node kube-proxy and the product run in containers.
func (l *Lab) containers(node string) ([]processID, error) {
	found, err := processesThat(func(pid int) bool {
		groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid)) // it may have ended meanwhile
		return strings.Contains(string(groups), "/"+l.group(node)+"/kubepods/")
	})
	for _, p := range l.Processes() {
		if p.Host == node && p.Name != machineProcess {
			found = append(found, p.processID)
		}
	}
	return found, err
}

// ReviveNode powers a node on, without waiting for its kubelet. The node keeps its disk but gets a
// new network namespace, so added interfaces, routes, rules, conntrack entries and network faults
// are gone. kube-proxy, the kubelet and pods restart. The caller must redo anything that it started
// or configured itself.
func (l *Lab) ReviveNode(ctx context.Context, node string) error {
	h, err := l.node(node)
	if err != nil {
		return err
	}
	if l.isOn(node) {
		return fmt.Errorf("%s is on already", node)
	}
	if err := l.bootKernel(ctx, h); err != nil {
		return err
	}
	for _, p := range l.Processes() {
		if p.Host != node || !p.Own {
			continue
		}
		if _, err := l.Restart(p); err != nil {
			return err
		}
	}
	return nil
}

// bootKernel gives a host the network that it has after a boot, and starts no program.
func (l *Lab) bootKernel(ctx context.Context, h Host) error {
	if err := l.killHost(ctx, h); err != nil { // a machine that crashed has left its kube-proxy
		return err
	}
	if err := l.renewNetwork(ctx, h); err != nil {
		return fmt.Errorf("turn %s on: %w", h.Name, err)
	}
	return l.Heal(ctx, h.Name)
}

// RebootNode is ShutDownNode, and ReviveNode once the node has been off for offFor.
func (l *Lab) RebootNode(ctx context.Context, node string, powerFor, offFor time.Duration) error {
	if _, err := l.ShutDownNode(ctx, node, powerFor); err != nil {
		return err
	}
	if err := sleep(ctx, offFor); err != nil {
		return fmt.Errorf("%s stays off: %w", node, err)
	}
	return l.ReviveNode(ctx, node)
}

func (l *Lab) isOn(node string) bool {
	p, ok := l.Process(node, machineProcess)
	return ok && p.Running()
}

// node is like Host, but returns an error if the host is not a node.
func (l *Lab) node(name string) (Host, error) {
	h, err := l.Host(name)
	if err == nil && !h.IsNode() {
		err = fmt.Errorf("%s is no node: only n1, n2 and so on can be turned off and on", name)
	}
	return h, err
}
