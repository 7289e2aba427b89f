package cleanup

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
)

// Print lists the items that were or would be removed, followed by advice on the next step.
func (r report) Print(w io.Writer) {
	if len(r.Services) > 0 {
		output.Table(w, "SERVICE\tREMOVED\tKEPT"+output.If(r.Done, "\tRESULT"), r.Services, func(s cleanedService) string {
			return fmt.Sprintf("%s\t%s\t%s", s.Service, s.removedItems(), output.ListOr(s.Kept, "-")) + output.If(r.Done, "\t"+outcome(s.Error))
		})
	}
	for _, o := range r.Objects {
		fmt.Fprintf(w, "%s %s%s\n", o.Kind, o.Name, output.If(r.Done, ": "+outcome(o.Error)))
	}
	if len(r.Objects) == 0 && len(r.Services) > 0 {
		fmt.Fprintf(w, "No object of ours is in namespace %s. If you installed into another, name it; see --help.\n", r.namespace)
	}
	for _, running := range r.Running {
		fmt.Fprintf(w, "still runs: %s\n", running)
	}
	for _, p := range r.Unreachable {
		fmt.Fprintf(w, "stays: pod %s, until the unreachable Node %s is back or is deleted\n", p.Pod, p.Node)
	}
	if len(r.Unreachable) > 0 {
		fmt.Fprintln(w, "If such a machine is only cut off from the API server, its announcer may still answer for addresses.")
	}
	fmt.Fprintln(w, r.conclusion())
}

func outcome(failure string) string {
	if failure == "" {
		return "done"
	}
	return "FAILED: " + failure
}

func (r report) conclusion() string {
	switch {
	case r.unread:
		return "Nothing has been changed."
	case len(r.Services)+len(r.Objects) == 0:
		return "Nothing of ours is left on Services or in namespace " + r.namespace + "."
	case r.Done:
		return fmt.Sprintf("Processed: %s, %s.", output.Count(len(r.Services), "Service", "Services"), output.Count(len(r.Objects), "object", "objects"))
	case len(r.terminatingOn) > 0:
		return "Nothing has been changed. " + r.terminatingAdvice()
	case len(r.Running) > 0:
		return "Nothing has been changed. Stop what still runs (helm uninstall, or kubectl delete -k), or it would restore what is removed. " +
			"If you just have, add --wait 2m."
	case r.releases:
		return "Nothing has been changed. With --yes all of this is removed, including the addresses, which stop working."
	}
	return "Nothing has been changed. With --yes all of this is removed; the addresses stay in the status, but are not announced."
}

// terminatingAdvice returns the advice to print when terminating pods block the cleanup.
func (r report) terminatingAdvice() string {
	nodes := slices.Compact(slices.Sorted(slices.Values(r.terminatingOn)))
	seen := "Pods are still terminating on " + output.ShortList(nodes) + ". "
	if r.waited >= 2*time.Minute {
		return seen + "Check the kubelet and the container runtime there."
	}
	return seen + "Run this again with --yes --wait 2m: Kubernetes needs a minute to find that a Node is unreachable."
}
