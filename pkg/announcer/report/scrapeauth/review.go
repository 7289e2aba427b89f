package scrapeauth

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"k8s.io/client-go/rest"
)

// Verdict is the API server's decision about a token.
type Verdict int

// The verdicts.
const (
	Unauthenticated Verdict = iota // the token is invalid or has expired
	Forbidden                      // its user may not get /metrics
	Allowed
)

// A Reviewer returns the API server's verdict about a bearer token, or an error if there is none.
type Reviewer func(ctx context.Context, token string) (Verdict, error)

const (
	reviewPath = "apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
	reviewBody = `{"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview",
		"spec": {"nonResourceAttributes": {"verb": "get", "path": "/metrics"}}}`

	maxResponseBytes = 64 << 10
)

// NewReviewer returns a Reviewer that sends one SelfSubjectAccessReview to the API server of c, in
// the name of the token's user. Every authenticated user may do that.
//
// It uses none of the credentials in c. The API server prefers a client certificate to a token, and
// would report the announcer's own permissions. Nor does it use client-go's REST client, whose rate
// limit all scrapers and strangers would share.
func NewReviewer(c *rest.Config) (Reviewer, error) {
	server, _, err := rest.DefaultServerUrlFor(c)
	if err != nil {
		return nil, fmt.Errorf("find the API server for reviews of tokens: %w", err)
	}
	client, err := rest.HTTPClientFor(rest.AnonymousClientConfig(c))
	if err != nil {
		return nil, fmt.Errorf("make a client for reviews of tokens: %w", err)
	}
	url := server.JoinPath(reviewPath).String()
	return func(ctx context.Context, token string) (Verdict, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(reviewBody))
		if err != nil {
			return 0, err
		}
		request.Header.Set("Authorization", "Bearer "+token)
		request.Header.Set("Content-Type", "application/json")
		response, err := client.Do(request)
		if err != nil {
			return 0, err
		}
		defer response.Body.Close()
		return verdictOf(response)
	}, nil
}

// verdictOf reads the response to a SelfSubjectAccessReview.
func verdictOf(response *http.Response) (Verdict, error) {
	switch response.StatusCode {
	case http.StatusUnauthorized:
		return Unauthenticated, nil
	case http.StatusForbidden:
		return Forbidden, nil
	case http.StatusOK, http.StatusCreated:
	default:
		return 0, fmt.Errorf("the API server returned %s", response.Status)
	}
	// An evaluationError is a refusal too: RBAC reports one when a bound role has been deleted.
	var review struct{ Status struct{ Allowed bool } }
	if err := json.NewDecoder(io.LimitReader(response.Body, maxResponseBytes)).Decode(&review); err != nil {
		return 0, fmt.Errorf("read the SelfSubjectAccessReview: %w", err)
	}
	if !review.Status.Allowed {
		return Forbidden, nil
	}
	return Allowed, nil
}
