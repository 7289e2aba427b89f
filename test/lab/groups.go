package lab

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

const (
	// groupsDir is where the host has mounted its control groups.
	groupsDir = "/sys/fs/cgroup"

	// subtreeControl lists the controllers that the root of cgroup v2 gives to its
	// children. With cgroup v1 there is no such file.
	subtreeControl = groupsDir + "/cgroup.subtree_control"

	// enabledFile lists the controllers that labs have added to subtreeControl.
	enabledFile = StateDir + "/.controllers"
)

// neededControllers are the cgroup controllers that the kubelet and kubeadm require.
var neededControllers = []string{"cpu", "cpuset", "memory", "pids"}

// groupPrefix begins the names of control groups.
const groupPrefix = "ccm-lab."

// group returns the name of a node's cgroup. Lab names contain no dots, so the name is unambiguous.
func (l *Lab) group(node string) string { return groupPrefix + l.state.Name + "." + node }

// groupOptions returns the options of the cgroup v2 hierarchy, from the text of
// a mountinfo file. They are empty if it is not mounted.
func groupOptions(mountinfo string) string {
	for line := range strings.Lines(mountinfo) {
		_, filesystem, _ := strings.Cut(line, " - ")
		fields := strings.Fields(filesystem) // type, source, options
		if len(fields) == 3 && fields[0] == "cgroup2" {
			return fields[2]
		}
	}
	return ""
}

// enableControllers enables neededControllers in the root of cgroup v2. systemd enables only the
// controllers that its own units use.
func enableControllers() error {
	unlock, err := lockFile(enabledFile)
	if err != nil {
		return err
	}
	defer unlock()
	enabled, err := os.ReadFile(subtreeControl)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	record, err := os.OpenFile(enabledFile, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer record.Close()
	for _, controller := range neededControllers {
		if slices.Contains(strings.Fields(string(enabled)), controller) {
			continue
		}
		if _, err := fmt.Fprintln(record, controller); err != nil {
			return err
		}
		if err := os.WriteFile(subtreeControl, []byte("+"+controller), 0); err != nil {
			return fmt.Errorf("enable the cgroup controller %s (a container needs --privileged and --cgroupns=host): %w", controller, err)
		}
	}
	return nil
}

// restoreControllers undoes enableControllers once the last lab of the machine is gone.
func restoreControllers() error {
	unlock, err := lockFile(enabledFile)
	if err != nil {
		return err
	}
	defer unlock()
	labs, err := Names()
	if err != nil || len(labs) > 0 {
		return err
	}
	added, err := os.ReadFile(enabledFile)
	if err != nil {
		return err
	}
	for controller := range strings.FieldsSeq(string(added)) {
		err := os.WriteFile(subtreeControl, []byte("-"+controller), 0)
		if err != nil && !errors.Is(err, syscall.EBUSY) { // busy: a group of the host uses it by now
			return fmt.Errorf("disable the cgroup controller %s: %w", controller, err)
		}
	}
	return os.Truncate(enabledFile, 0)
}

// removeGroups removes the nodes' cgroups. It retries while killed processes are still exiting.
func (l *Lab) removeGroups(nodes ...Host) error {
	ctx, cancel := context.WithTimeout(context.Background(), expect.Scaled(killTimeout))
	defer cancel()
	return poll(ctx, "the end of all control groups", func() (bool, error) {
		var left []string
		for _, h := range nodes {
			for _, pattern := range []string{groupsDir, groupsDir + "/*"} { // version 2 and 1
				found, err := filepath.Glob(filepath.Join(pattern, l.group(h.Name)))
				if err != nil {
					return false, err
				}
				left = append(left, found...)
			}
		}
		for _, group := range left {
			removeGroup(group)
		}
		return len(left) == 0, nil
	})
}

// removeGroup removes a cgroup and its children, except where processes remain.
func removeGroup(dir string) {
	var groups []string
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			groups = append(groups, path)
		}
		return nil // already removed
	})
	for _, group := range slices.Backward(groups) {
		_ = syscall.Rmdir(group) // the caller retries
	}
}
