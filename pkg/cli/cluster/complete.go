package cluster

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
)

// completer is the name under which kubectl runs a plugin for completions.
const completer = "kubectl_complete-baremetal"

// Arguments returns argv without the program name. If the program was invoked as
// kubectl_complete-baremetal, it prepends cobra's completion command, so that a symbolic link is
// enough to enable shell completion.
func Arguments(argv []string) []string {
	if filepath.Base(argv[0]) == completer {
		return append([]string{cobra.ShellCompRequestCmd}, argv[1:]...)
	}
	return argv[1:]
}

// A lister returns the candidates for completing word in a shell.
type lister func(ctx context.Context, client kubeclient.Client, word string) ([]string, error)

// Complete returns a shell completion function that offers the names from list that begin with the
// typed word. It offers none after an error or a short timeout.
func (c *Cluster) Complete(list lister) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(cmd.Context(), OptionalRequestTimeout)
		defer cancel()
		client, err := c.Client()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		names, _ := list(ctx, client, word) // a prompt is no place for an error
		return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, word) }), cobra.ShellCompDirectiveNoFileComp
	}
}

// OnlyFirst wraps complete so that it completes only the first positional argument.
func OnlyFirst(complete cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(cmd, args, word)
	}
}

// CompleteFlags completes the flags of all commands that name a namespace, a Node
// or a format.
func (c *Cluster) CompleteFlags(root *cobra.Command) {
	register := func(cmd *cobra.Command, complete cobra.CompletionFunc, flags ...string) {
		for _, flag := range flags {
			_ = cmd.RegisterFlagCompletionFunc(flag, complete) // fails only if the command has no such flag
		}
	}
	register(root, c.Complete(namespaceNames), "namespace", "install-namespace")
	for _, cmd := range root.Commands() {
		register(cmd, c.Complete(NodeNames), "node", "drain", "lose")
		if f := cmd.Flags().Lookup("output"); f != nil {
			if format, ok := f.Value.(*output.Flag); ok {
				register(cmd, cobra.FixedCompletions(format.Choices, cobra.ShellCompDirectiveNoFileComp), "output")
			}
		}
	}
}

// NodeNames returns the names of all Nodes, for shell completion.
func NodeNames(ctx context.Context, client kubeclient.Client, _ string) (names []string, err error) {
	list, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	for _, n := range list.Items {
		names = append(names, n.Name)
	}
	return names, nil
}

func namespaceNames(ctx context.Context, client kubeclient.Client, _ string) (names []string, err error) {
	list, err := client.CoreV1().Namespaces().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	for _, n := range list.Items {
		names = append(names, n.Name)
	}
	return names, nil
}

// ServiceNames lists the Services of type LoadBalancer for shell completion, in the same form as
// the partly typed word: NAME, service/NAME or NAMESPACE/NAME.
func (c *Cluster) ServiceNames(ctx context.Context, client kubeclient.Client, word string) (names []string, err error) {
	namespace, prefix := c.currentNamespace(), ""
	if before, _, ok := strings.Cut(word, "/"); ok {
		prefix = before + "/"
		if !isServiceKind(before) {
			namespace = before
		}
	}
	list, err := client.CoreV1().Services(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	for _, s := range list.Items {
		if s.Spec.Type == v1.ServiceTypeLoadBalancer {
			names = append(names, prefix+s.Name)
		}
	}
	return names, nil
}
