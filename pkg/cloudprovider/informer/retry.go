package informer

import (
	"context"
	"errors"
	"log/slog"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apimachinery/pkg/util/wait"
)

// Bounds of the exponential backoff, before up to 50 % of jitter is added.
const (
	minRetryDelay       = 100 * time.Millisecond
	maxRetryDelay       = 500 * time.Millisecond
	maxDeniedRetryDelay = 30 * time.Second // replaces maxRetryDelay if the API server refuses the request
)

// retryingLister retries a list until it succeeds, and logs each outage once.
type retryingLister struct {
	list func(context.Context, metav1.ListOptions) (runtime.Object, error)
	log  *slog.Logger
}

// read lists with backoff until it succeeds. It fails only if ctx is cancelled or the requested
// resourceVersion is unavailable, which the reflector fixes by relisting.
func (l *retryingLister) read(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
	lastErr := ""
	for pause := minRetryDelay; ; pause *= 2 {
		list, err := l.list(ctx, o)
		if err == nil && lastErr != "" {
			l.log.Info("can read from the API server again", "last error", lastErr)
		}
		if err == nil || ctx.Err() != nil || outdated(err) {
			return list, err
		}
		if lastErr == "" {
			l.log.Warn("cannot read from the API server, using cached data", "err", err)
		}
		lastErr = err.Error()
		pause = min(pause, maxDelayFor(err))
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(wait.Jitter(pause, 0.5)):
		}
	}
}

// forceRelist converts the error of a watch so that the reflector lists again and logs nothing.
// The list then logs the outage.
func forceRelist(o metav1.ListOptions, err error) error {
	switch {
	case err == nil || apierrors.IsTooManyRequests(err):
		return err
	case o.SendInitialEvents == nil:
		return apierrors.NewResourceExpired(err.Error())
	case utilnet.IsConnectionRefused(err): // unwrapped, or the reflector would retry the streaming list
		return errors.New(err.Error())
	}
	return err
}

// outdated reports whether err means that the requested resourceVersion is too old or too new for
// the API server.
func outdated(err error) bool {
	return apierrors.IsResourceExpired(err) || apierrors.IsGone(err) || apierrors.HasStatusCause(err, metav1.CauseTypeResourceVersionTooLarge)
}

func maxDelayFor(err error) time.Duration {
	if apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) || apierrors.IsNotFound(err) {
		return maxDeniedRetryDelay
	}
	return maxRetryDelay
}
