package kube

import (
	"errors"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestRawErrorsKeepTheServersReason(t *testing.T) {
	const path = "/apis/example.com/v1/things/a"
	for _, refusal := range []*apierrors.StatusError{
		apierrors.NewForbidden(schema.GroupResource{Resource: "things"}, "a", errors.New("multiple hold times specified")),
		apierrors.NewInternalError(errors.New("failed calling webhook")),
	} {
		raw := clientOf(t, fakeapi.NewStatic(fakeapi.Responses{path: refusal}).Start(t)).Raw()
		_, getErr := raw.Get(t.Context(), path, nil)
		_, applyErr := raw.Apply(t.Context(), path, "test", []byte("{}"))
		for verb, err := range map[string]error{"get": getErr, "apply": applyErr, "delete": raw.Delete(t.Context(), path)} {
			if err == nil || err.Error() != refusal.Error() || apierrors.ReasonForError(err) != refusal.Status().Reason {
				t.Errorf("%s: got %v, want %v", verb, err, refusal)
			}
		}
	}
}
