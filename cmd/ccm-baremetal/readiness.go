package main

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/server"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/configsync"
)

const (
	contactInterval = time.Second
	contactTimeout  = 10 * time.Second
)

// readiness fails the readiness probe until the API server has answered once. Otherwise a rollout
// would replace working replicas by ones that cannot reach it. A later outage changes nothing,
// because it hits all replicas alike.
type readiness struct{ answered atomic.Bool }

// await asks the API server until it answers or ctx ends.
func (r *readiness) await(ctx context.Context, api rest.Interface) {
	var logged time.Time
	_ = wait.PollUntilContextCancel(ctx, contactInterval, true, func(ctx context.Context) (bool, error) {
		err := api.Get().AbsPath("/version").Timeout(contactTimeout).Do(ctx).Error()
		if err == nil || apierrors.IsForbidden(err) { // a cluster may hide its version
			r.answered.Store(true)
			return true, nil
		}
		if time.Since(logged) >= time.Minute {
			logged = time.Now()
			klog.ErrorS(err, "not ready: cannot reach the API server, will retry")
		}
		return false, nil
	})
}

// install adds the check to /healthz. The framework takes health checks only from the controllers
// of a leader, and its two filters are the only other way into its handler. The authenticator sees
// the request, and the authorizer can fail it with status 403 and a reason. An error would give
// 500, but the framework would log it as unhandled, also for the first probe of a healthy start.
func (r *readiness) install(authn *server.AuthenticationInfo, authz *server.AuthorizationInfo) {
	earlyProbe := &user.DefaultInfo{Name: user.Anonymous}
	nextAuthn, nextAuthz := authn.Authenticator, authz.Authorizer
	authn.Authenticator = authenticator.RequestFunc(func(req *http.Request) (*authenticator.Response, bool, error) {
		if !r.answered.Load() && asksForReadiness(req) {
			return &authenticator.Response{User: earlyProbe}, true, nil
		}
		return nextAuthn.AuthenticateRequest(req)
	})
	authz.Authorizer = authorizer.AuthorizerFunc(func(ctx context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
		if a.GetUser() == earlyProbe {
			return authorizer.DecisionDeny, "not ready: the API server has not answered yet", nil
		}
		return nextAuthz.Authorize(ctx, a)
	})
}

// asksForReadiness tells a readiness probe from a liveness probe, as the manifests of all releases
// write them.
func asksForReadiness(req *http.Request) bool {
	return req.URL.Path == "/healthz" && !slices.Contains(req.URL.Query()["exclude"], configsync.ControllerName)
}
