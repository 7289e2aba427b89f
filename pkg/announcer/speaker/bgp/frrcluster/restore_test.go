package frrcluster_test

import (
	"context"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frrcluster"
)

// listingAPI lets a test list the FRRConfigurations again, as happens after an outage.
type listingAPI struct {
	*fakeAPI
	configurations chan frrcluster.ObjectStore
}

func (a listingAPI) Watch(ctx context.Context, what frrcluster.Selection, texts frrcluster.ObjectStore, onResult func(error)) {
	if what.Resource == "frrconfigurations" {
		a.configurations <- texts
	}
	a.fakeAPI.Watch(ctx, what, texts, onResult)
}

func TestObjectIsWrittenAgainAfterARestoreOfEtcd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := listingAPI{newAPI(true), make(chan frrcluster.ObjectStore, 1)}
		s := newSpeaker(t, api)
		s.Set([]plan.Peering{peering(nil, "198.51.100.1/32")})
		time.Sleep(time.Minute)
		var backup map[string]map[string]any
		api.set(func() { backup = maps.Clone(api.objects) })
		s.Set([]plan.Peering{peering(nil, "198.51.100.2/32")})
		time.Sleep(time.Minute)

		api.set(func() { api.objects, api.quiet = backup, true })
		restored, _ := api.below(groupPath + "/namespaces/" + namespace + "/frrconfigurations")
		(<-api.configurations).Replace(restored)
		time.Sleep(time.Minute)
		if text := api.text(own); !strings.Contains(text, "198.51.100.2/32") {
			t.Errorf("the object is still %s", text)
		}
		s.Close()
	})
}
