package configsync

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"
)

// pollInterval is how often the configuration file is reread. Changes are detected by content
// rather than modification time, because a mounted ConfigMap is updated by swapping a symlink.
const pollInterval = 2 * time.Second

// A File is the Source used outside a cluster. It configures only this process, and is not copied
// to the accepted ConfigMap.
type File struct {
	Path string

	recheckAt time.Time // when to check the file again after a temporary refusal; otherwise zero
}

var _ Source = (*File)(nil)

// Missing returns the "no configuration" message, which names the file.
func (f *File) Missing() string {
	return fmt.Sprintf("no configuration: there is no valid one in %s", f.Path)
}

// Run polls the file and passes each change to k, until ctx is cancelled.
func (f *File) Run(ctx context.Context, k *Reconciler) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	last := ""
	for {
		last = f.pass(ctx, k, last)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// pass reads the file and reports its content, or the read error, to k if that differs from last
// or is due to be checked again. It returns the value to pass as last next time.
func (f *File) pass(ctx context.Context, k *Reconciler, last string) string {
	document, err := os.ReadFile(f.Path)
	if err != nil {
		if last != err.Error() {
			k.markRefused(fmt.Errorf("read the configuration: %w", err))
		}
		return err.Error()
	}
	edited := string(document) != last
	due := !f.recheckAt.IsZero() && !time.Now().Before(f.recheckAt)
	if !edited && !due {
		return last
	}
	err = k.offer(ctx, document, nil)
	refusal := (*Refusal)(nil)
	if err != nil && !errors.As(err, &refusal) {
		k.log.Warn("configuration check failed, will retry", "err", err)
		return last
	}
	if refusal != nil && (edited || refusal.endsRechecks()) {
		k.markRefused(refusal)
	}
	f.recheckAt = time.Time{}
	if refusal != nil && refusal.Temporary {
		f.recheckAt = time.Now().Add(recheckInterval)
	}
	return string(document)
}
