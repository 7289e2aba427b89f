package apiserver

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/netip"
	"net/url"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

const (
	nodesPath = "/api/v1/nodes?labelSelector=node-role.kubernetes.io/control-plane&resourceVersion="

	watchTimeout = 10 * time.Minute
	relistDelay  = 2 * time.Second
	retryDelay   = 10 * time.Second
)

// Node is a control-plane Node.
type Node struct {
	Addresses []netip.Addr // InternalIPs in the API server's IP family
	Cordoned  bool
}

// Nodes returns the control-plane Nodes as last seen, by name. The caller must not
// change the map.
func (w *Watcher) Nodes() map[string]Node {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.nodes
}

// watchNodes keeps the cached control-plane Nodes up to date while the API server is live, until
// ctx is cancelled. Permission to list is enough, but without a watch a cordon takes up to
// retryDelay to be noticed.
func (w *Watcher) watchNodes(ctx context.Context) {
	failing := false
	for {
		pause := downProbeInterval
		if level, _ := w.Level(); level >= owner.Live {
			err := w.listAndWatch(ctx)
			pause = relistDelay
			if err != nil {
				pause = retryDelay
			}
			if err != nil && !failing {
				w.o.Log.Warn("cannot watch the control-plane Nodes, will retry", "err", err, "after", retryDelay)
			}
			failing = err != nil
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// listAndWatch lists the control-plane Nodes into the cache, and then applies watch events for up
// to watchTimeout. It returns an error if the list or the watch request fails, but nil when an
// established watch is closed.
func (w *Watcher) listAndWatch(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	w.mu.Lock()
	w.endWatch = cancel
	w.mu.Unlock()

	var list corev1.NodeList
	if err := w.decode(ctx, nodesPath+"0", func(d *json.Decoder) error { return d.Decode(&list) }); err != nil {
		return err
	}
	nodes := map[string]Node{}
	for _, n := range list.Items {
		nodes[n.Name] = w.node(n)
	}
	w.setNodes(nodes)
	if list.ResourceVersion == "" {
		return nil
	}
	return w.decode(ctx, nodesPath+url.QueryEscape(list.ResourceVersion)+"&watch=true", func(d *json.Decoder) error {
		for w.applyEvent(d) == nil {
		}
		return nil
	})
}

// applyEvent reads one watch event from d and applies it to the cached Nodes. After an error, the
// caller must close the watch.
func (w *Watcher) applyEvent(d *json.Decoder) error {
	var event struct {
		Type   string
		Object corev1.Node
	}
	if err := d.Decode(&event); err != nil {
		return err
	}
	nodes := maps.Clone(w.Nodes())
	switch event.Type {
	case "ADDED", "MODIFIED":
		nodes[event.Object.Name] = w.node(event.Object)
	case "DELETED":
		delete(nodes, event.Object.Name)
	default:
		return io.EOF // a server error, such as an expired resourceVersion
	}
	w.setNodes(nodes)
	return nil
}

func (w *Watcher) decode(ctx context.Context, path string, read func(*json.Decoder) error) error {
	response, err := w.get(ctx, path)
	if response == nil {
		return err
	}
	if err == nil {
		err = read(json.NewDecoder(response.Body))
	}
	return errors.Join(err, response.Body.Close())
}

func (w *Watcher) setNodes(nodes map[string]Node) {
	w.mu.Lock()
	w.nodes = nodes
	w.mu.Unlock()
	w.o.Notify()
}

func (w *Watcher) node(n corev1.Node) Node {
	out := Node{Cordoned: n.Spec.Unschedulable}
	for _, entry := range n.Status.Addresses {
		a, err := netip.ParseAddr(entry.Address)
		if err == nil && entry.Type == corev1.NodeInternalIP && a.Is4() == w.o.Address.Addr().Is4() {
			out.Addresses = append(out.Addresses, a)
		}
	}
	return out
}
