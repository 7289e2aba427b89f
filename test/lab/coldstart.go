package lab

import (
	"context"
	"errors"
	"syscall"
)

// KillAllHosts is a power failure of the nodes, the control plane, the router and the client.
// BootHost brings each of them back.
func (l *Lab) KillAllHosts(ctx context.Context) error {
	// Killing takes a while, and no program may react to the loss of another host meanwhile.
	var running []processID
	for _, h := range l.hosts {
		inside, err := processesIn(h.Namespace)
		if err != nil {
			return err
		}
		running = append(running, inside...)
	}
	errs := []error{signalAll(running, syscall.SIGSTOP), l.SwitchOff(ctx)}

	// The API server must have exited before its host's loopback goes down. Otherwise Client would
	// wait 45 s for its dead connection.
	errs = append(errs, l.StopAPI())
	for _, h := range l.hosts {
		errs = append(errs, l.killHost(ctx, h))
	}
	return errors.Join(errs...)
}

// BootHost powers a host on after KillAllHosts, and returns when its part of Kubernetes has started.
// For a node, that takes until the API server is back. As with ReviveNode, only the host's disk has
// survived. Unlike StartAPI, BootHost restarts nothing on other hosts, so they wait out their
// back-off. It does not support Options.Kubeadm.
func (l *Lab) BootHost(ctx context.Context, host string) error {
	h, err := l.Host(host)
	if err != nil {
		return err
	}
	if err := l.bootKernel(ctx, h); err != nil {
		return err
	}
	switch {
	case h.IsNode():
		return l.bootNode(ctx, h)
	case h.Name == ControlPlane:
		return l.bootControlPlane(ctx)
	}
	return nil
}

// bootNode starts the kubelet, and then kube-proxy together with the node's first pod. On a real
// node, kube-proxy is a pod too, so it does not run before the kubelet has reached the API server.
func (l *Lab) bootNode(ctx context.Context, h Host) error {
	if err := l.startMachine(h); err != nil {
		return err
	}
	machine, _ := l.Process(h.Name, machineProcess)
	if err := l.waitFor(ctx, machine, "the first pod on "+h.Name, func(context.Context) bool {
		shims, err := l.shims(h.Name)
		return err == nil && len(shims) > 0
	}); err != nil {
		return err
	}
	proxy, _ := l.Process(h.Name, "kube-proxy")
	_, err := l.Restart(proxy)
	return err
}

func (l *Lab) bootControlPlane(ctx context.Context) error {
	if err := l.StartEtcd(ctx); err != nil {
		return err
	}
	if err := l.runAPI(ctx, l.mainAPIServer()); err != nil {
		return err
	}
	return l.startControllers(ctx)
}
