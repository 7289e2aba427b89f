package lab

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/audit"
)

func (l *Lab) auditLog() string { return filepath.Join(l.LogDir(), "audit.log") }

// Audit returns the completed API requests that arrived at or after since. The zero time returns
// all of them. Requests from Kubernetes' own components are not recorded.
func (l *Lab) Audit(since time.Time) (audit.Log, error) {
	file, err := os.Open(l.auditLog())
	if err != nil {
		return nil, fmt.Errorf("open the audit log: %w", err)
	}
	defer file.Close()
	if err := l.audited.skip(file, since); err != nil {
		return nil, fmt.Errorf("look for %s in the audit log: %w", since.Format(time.TimeOnly), err)
	}
	return audit.Read(file, since)
}

// lengths records the audit log's size at various times. Tests poll the log, which grows large, and
// these offsets let them skip the older requests.
type lengths struct {
	mu    sync.Mutex
	known []length // in the order of time
}

type length struct {
	at    time.Time
	bytes int64
}

// skip records the log's current size, and seeks to the first line that may describe a request at
// or after since.
func (ls *lengths) skip(file *os.File, since time.Time) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	now := length{time.Now(), info.Size()} // the size was read first, so later requests lie beyond it
	ls.mu.Lock()
	defer ls.mu.Unlock()
	var from int64
	for _, l := range ls.known {
		if !l.at.After(since) {
			from = l.bytes
		}
	}
	if n := len(ls.known); n == 0 || ls.known[n-1].bytes != now.bytes {
		ls.known = append(ls.known, now)
	}
	return seekLine(file, from)
}

// seekLine moves to the first line that begins at or after an offset.
func seekLine(file *os.File, offset int64) error {
	if offset == 0 {
		return nil
	}
	if _, err := file.Seek(offset-1, io.SeekStart); err != nil {
		return err
	}
	one := make([]byte, 1)
	for {
		if _, err := file.Read(one); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if one[0] == '\n' {
			return nil
		}
	}
}
