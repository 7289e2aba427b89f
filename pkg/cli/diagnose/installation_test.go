package diagnose

import (
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

func TestInstallationAdvisesPrivilegedOnlyForItsOwnNamespace(t *testing.T) {
	ofTenant := v1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: "tenant"},
		InvolvedObject: v1.ObjectReference{Namespace: "$(id)"},
		Message:        "run $(id)",
	}
	own := v1.Event{ObjectMeta: metav1.ObjectMeta{Namespace: "lb"}, Message: "violates PodSecurity"}
	for name, test := range map[string]struct {
		events []v1.Event
		do     string
	}{
		"a tenant's event": {
			[]v1.Event{ofTenant},
			"if you tried to install there, run this command again with --install-namespace and that name",
		},
		"a tenant's event after the real one": {
			[]v1.Event{own, ofTenant},
			"allow its pod, and install again; for Pod Security: kubectl label --overwrite namespace lb pod-security.kubernetes.io/enforce=privileged",
		},
	} {
		c := installation(observed.State{Cluster: &model.Cluster{Namespace: "lb", HookRefused: test.events}})
		if c.Do != test.do || strings.Contains(c.Seen, "$(id)") {
			t.Errorf("%s: got %+v, want the advice %q and no text of the tenant", name, c, test.do)
		}
	}
}

func TestAnnouncersCheckExplainsUnreadyPodsOnLiveNodes(t *testing.T) {
	s := healthy(t)
	s.DaemonSet.Value.Status.NumberReady = 2
	c := announcers(observed.New(s.read()))
	if c.Seen != "2 of 3 ready" || !strings.Contains(c.Do, "/readyz") {
		t.Errorf("got %+v, want no missing node, and the advice to read /readyz", c)
	}
}
