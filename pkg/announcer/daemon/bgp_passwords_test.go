package daemon

import (
	"errors"
	"net/http"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/kube"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestPasswordIsMissingOnlyIfTheAPIServerConfirmsIt(t *testing.T) {
	const path = "/api/v1/namespaces/kube-system/secrets/tor"
	secret := func(key, value string) corev1.Secret {
		return corev1.Secret{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"}, Data: map[string][]byte{key: []byte(value)}}
	}
	for name, test := range map[string]struct {
		response any
		want     string
		none     bool
	}{
		"present":      {response: secret("password", "hush"), want: "hush"},
		"from a file":  {response: secret("password", "hush\n"), want: "hush"},
		"from Windows": {response: secret("password", "hush\r\n"), want: "hush"},
		"empty file":   {response: secret("password", "\n"), none: true},
		"other key":    {response: secret("word", "hush"), none: true},
		"absent":       {none: true},
		"forbidden":    {response: apierrors.NewForbidden(corev1.Resource("secrets"), "tor", errors.New("no permission"))},
		"broken":       {response: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no etcd", http.StatusBadRequest) })},
	} {
		t.Run(name, func(t *testing.T) {
			server := fakeapi.NewStatic(fakeapi.Responses{path: test.response}).Start(t)
			api, err := kube.NewAPI(&rest.Config{Host: server.URL})
			if err != nil {
				t.Fatal(err)
			}
			got, err := secrets{api, "kube-system"}.password(t.Context(), "tor")
			if requests := server.Requests(); len(requests) != 1 || requests[0].Path != path {
				t.Errorf("got requests %v, want one for %s", requests, path)
			}
			if got != test.want || (err == nil) != (test.want != "") {
				t.Errorf("got %q (%v)", got, err)
			}
			if none := (bgp.NoPasswordError{}); errors.As(err, &none) != test.none {
				t.Errorf("there is none for sure: %v, want %v (%v)", !test.none, test.none, err)
			}
		})
	}
}
