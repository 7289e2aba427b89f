// Package rawapi sends requests to the API server for objects whose Go types are not linked into
// the program.
package rawapi

import (
	"context"

	"k8s.io/client-go/rest"
)

// Do sends a request, and returns the body of the response. If the API server refuses the request,
// the error has the server's own message, which Request.DoRaw and Result.Raw replace with "unknown".
func Do(ctx context.Context, request *rest.Request) ([]byte, error) {
	result := request.Do(ctx)
	if err := result.Error(); err != nil {
		return nil, err
	}
	return result.Raw()
}
