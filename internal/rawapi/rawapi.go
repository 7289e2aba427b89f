// Package rawapi sends requests to the API server for objects whose Go types are not linked into
// the program.
package rawapi

import (
	"context"
	"encoding/json"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
)

// Do sends a request for JSON, and returns the body of the response. If the API server refuses the
// request, the error has the server's own message, which Request.DoRaw replaces with "unknown".
func Do(ctx context.Context, request *rest.Request) ([]byte, error) {
	body, err := request.DoRaw(ctx)
	if err == nil {
		return body, nil
	}
	var status metav1.Status
	if json.Unmarshal(body, &status) != nil || status.Status != metav1.StatusFailure || status.Message == "" {
		return nil, err // not from the API server, but from the network or a proxy
	}
	return nil, &apierrors.StatusError{ErrStatus: status}
}
