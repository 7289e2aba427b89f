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

// Pauses double between these, and are up to half as long again.
const (
	minRetryDelay       = 100 * time.Millisecond
	maxRetryDelay       = 500 * time.Millisecond
	maxDeniedRetryDelay = 30 * time.Second // replaces maxRetryDelay if the API server refuses the request
)

// retryingLister reads lists until it has one, and logs an outage once.
type retryingLister struct {
	list func(context.Context, metav1.ListOptions) (runtime.Object, error)
	log  *slog.Logger
}

// read returns a list. The error is one that another list would help against,
// or that of ctx.
func (l *retryingLister) read(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
	lastErr := ""
	for pause := minRetryDelay; ; pause *= 2 {
		list, err := l.list(ctx, o)
		if err == nil && lastErr != "" {
			l.log.Info("can read again", "last error", lastErr)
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
	case utilnet.IsConnectionRefused(err): // the one after which it would try to stream the list again
		return errors.New(err.Error())
	}
	return err
}

// outdated tells whether a state was asked for that the API server has not, or
// has not any more.
func outdated(err error) bool {
	return apierrors.IsResourceExpired(err) || apierrors.IsGone(err) || apierrors.HasStatusCause(err, metav1.CauseTypeResourceVersionTooLarge)
}

func maxDelayFor(err error) time.Duration {
	if apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) || apierrors.IsNotFound(err) {
		return maxDeniedRetryDelay
	}
	return maxRetryDelay
}
