package ui

import (
	"errors"
	"net/url"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// errorPage returns the page that replaces the status if the cluster cannot be read.
func errorPage(now time.Time, err error) uiPage {
	return uiPage{Time: now, Headline: "The cluster cannot be read", Tone: bad, Error: describeError(err)}
}

// describeError explains in plain words why the cluster could not be read. The last line is the
// original error.
func describeError(err error) string {
	cause := "A request to the API server has failed."
	switch {
	case apierrors.IsUnauthorized(err):
		cause = "The API server rejects your credentials. Log in again, and restart kubectl baremetal ui."
	case errors.As(err, new(*url.Error)):
		cause = "The API server cannot be reached. Services may still be served: try one from a client."
	}
	return cause + "\nDetails: " + err.Error()
}
