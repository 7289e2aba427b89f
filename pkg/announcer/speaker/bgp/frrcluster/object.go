package frrcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frrk8s"
)

const (
	group          = "/apis/" + frrk8s.Group + "/" + frrk8s.Version
	configurations = "frrconfigurations"
)

// objectPath returns the API path of this node's FRRConfiguration.
func (s *Speaker) objectPath() string {
	return group + "/namespaces/" + url.PathEscape(s.o.Namespace) + "/" + configurations + "/" + url.PathEscape(frrk8s.Name(s.o.Node))
}

// lastMatch contains the desired and the live object, as JSON, from when they last matched. It
// saves comparing them again.
type lastMatch struct{ want, live string }

// applied is the result of the last write. A difference that remains after that write, for example
// because of a mutating webhook, is not repaired.
type applied struct {
	want       string
	uid        string
	generation int64
	lists      uint64 // watcherState.lists at the write
}

// covers reports whether the last write already applied want, and nobody has changed the object
// since. live must be the result of that write, or an older generation from a lagging watch. lists
// is the watcher's count of full lists: an older generation after a relist means that etcd was
// restored, so the result is false.
func (a applied) covers(want string, live *frrk8s.Live, lists uint64) bool {
	watchLags := live.Metadata.Generation < a.generation && lists == a.lists
	return a.want == want && a.uid == live.Metadata.UID && (live.Metadata.Generation == a.generation || watchLags)
}

// written records the last write, and the watcher's event count before it. While that count stays
// the same, the cache predates the write.
type written struct {
	want   string // empty after a deletion
	events uint64
}

// loadNode reads this Node's UID and hostname label into s.self. Once they are known, it reads them
// again only if gone is set, which means that the FRRConfiguration has disappeared. The Node may
// have been recreated, and an object owned by the old UID would be garbage-collected after every
// write.
func (s *Speaker) loadNode(ctx context.Context, gone bool) error {
	if s.self.UID != "" && !gone {
		return nil
	}
	text, err := s.o.API.Get(ctx, "/api/v1/nodes", url.Values{"fieldSelector": {"metadata.name=" + s.o.Node}})
	if err != nil {
		return fmt.Errorf("read the Node: %w", err)
	}
	var list struct {
		Items []struct {
			Metadata struct {
				Name, UID string
				Labels    map[string]string
			}
		}
	}
	if err := json.Unmarshal(text, &list); err != nil {
		return fmt.Errorf("read the Node: %w", err)
	}
	for _, n := range list.Items {
		if n.Metadata.Name != s.o.Node {
			continue
		}
		host := n.Metadata.Labels[hostname]
		if host == "" {
			return fmt.Errorf("the Node has no label %s, which frr-k8s needs to select it", hostname)
		}
		s.self = frrk8s.Node{Name: s.o.Node, UID: n.Metadata.UID, Hostname: host}
		return nil
	}
	return fmt.Errorf("there is no Node %s", s.o.Node)
}

const hostname = "kubernetes.io/hostname"

// write applies the FRRConfiguration for peerings, unless the object in known, the watcher's cache,
// is up to date. Without peerings, it deletes the object.
func (s *Speaker) write(ctx context.Context, now time.Time, peerings []plan.Peering, known watcherState) error {
	cached := known.items[frrk8s.Name(s.o.Node)]
	if len(peerings) == 0 {
		return s.remove(ctx, cached, known.events)
	}
	if err := s.loadNode(ctx, cached == nil && s.written.events != known.events); err != nil {
		return err
	}
	want := frrk8s.Render(frrk8s.Input{Node: s.self, Namespace: s.o.Namespace, Peerings: peerings})
	text, err := json.Marshal(want)
	if err != nil {
		return fmt.Errorf("encode an FRRConfiguration: %w", err)
	}
	if s.written == (written{string(text), known.events}) {
		return nil
	}
	if same, err := s.upToDate(want, text, cached, known.lists); err != nil || same {
		return err
	}
	name := frrk8s.Name(s.o.Node)
	repair := s.applied.want == string(text)
	if repair && s.repairs.exhausted(now) {
		return fmt.Errorf("write FRRConfiguration %s/%s: another writer keeps changing it", s.o.Namespace, name)
	}
	answer, err := s.o.API.Apply(ctx, s.objectPath(), frrk8s.Manager, text)
	switch {
	case errors.Is(err, ErrAbsent):
		return fmt.Errorf("write FRRConfiguration %s/%s: is frr-k8s in that namespace? %w", s.o.Namespace, name, err)
	case err != nil:
		return fmt.Errorf("write FRRConfiguration %s/%s: %w", s.o.Namespace, name, err)
	}
	if repair {
		s.repairs = append(s.repairs, now)
	}
	live, err := frrk8s.ReadLive(answer)
	if err != nil {
		return err
	}
	s.applied = applied{string(text), live.Metadata.UID, live.Metadata.Generation, known.lists}
	s.written = written{string(text), known.events}
	s.o.Log.Info("wrote the FRRConfiguration", "name", name, "peers", len(peerings))
	return nil
}

// remove deletes the FRRConfiguration if it exists. It takes the cached object, or nil, and the
// watcher's event count, because an object that was just written may not be in the cache yet.
func (s *Speaker) remove(ctx context.Context, cached []byte, events uint64) error {
	exists := cached != nil
	if s.written.events == events { // the cache predates the last write
		exists = s.written.want != ""
	}
	if !exists {
		return nil
	}
	name := frrk8s.Name(s.o.Node)
	if err := s.o.API.Delete(ctx, s.objectPath()); err != nil && !errors.Is(err, ErrAbsent) {
		return fmt.Errorf("delete FRRConfiguration %s/%s: %w", s.o.Namespace, name, err)
	}
	s.written = written{"", events}
	s.applied = applied{}
	s.o.Log.Info("deleted the FRRConfiguration", "name", name)
	return nil
}

// upToDate reports whether the live FRRConfiguration needs no write, because it matches want or is
// the unchanged result of writing want. The two byte slices are want and the live object as JSON,
// and lists is the watcher's count of full lists.
func (s *Speaker) upToDate(want frrk8s.Object, text, cached []byte, lists uint64) (bool, error) {
	if cached == nil {
		return false, nil
	}
	now := lastMatch{string(text), string(cached)}
	if s.lastMatch == now {
		return true, nil
	}
	live, err := frrk8s.ReadLive(cached)
	if err != nil {
		return false, err
	}
	if !live.Has(want) && !s.applied.covers(string(text), live, lists) {
		return false, nil
	}
	s.lastMatch = now
	return true, nil
}
