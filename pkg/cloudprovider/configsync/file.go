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

// pass reads the file and reports its content, or the read error, to k if that differs from last.
// It returns the value to pass as last next time.
func (f *File) pass(ctx context.Context, k *Reconciler, last string) string {
	document, err := os.ReadFile(f.Path)
	if err != nil {
		if last != err.Error() {
			k.markRefused(fmt.Errorf("read the configuration: %w", err))
		}
		return err.Error()
	}
	if string(document) == last {
		return last
	}
	err = k.offer(ctx, document, nil)
	if refusal := (*Refusal)(nil); errors.As(err, &refusal) {
		k.markRefused(refusal)
	} else if err != nil {
		k.log.Warn("configuration check failed, will retry", "err", err)
		return last
	}
	return string(document)
}
