package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// optionalWithin bounds a request that a command can do without.
const optionalWithin = 3 * time.Second

// extendExplain lets explain take Services as kubectl does, and say why one is
// pending. That needs no announcer.
func (c *cluster) extendExplain(cmd *cobra.Command) {
	explain := cmd.RunE
	cmd.Use = "explain ADDRESS|SERVICE|service/SERVICE|NAMESPACE/SERVICE"
	cmd.ValidArgsFunction = onlyFirst(c.complete(c.serviceNames))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := explain(cmd, args)
		if err == nil || cmd.Flags().Changed("file") || errors.Is(err, context.DeadlineExceeded) || errors.As(err, new(silence)) && c.answered.Load() == nil {
			return err // the API server would be as silent again
		}
		for _, name := range c.names(args[0]) {
			switch s := c.lookUp(cmd.Context(), name); {
			case len(s.Addresses) > 0:
			case s.Allocated.Status != "":
				return fmt.Errorf("the Service %s holds no address: %s: %s", name, s.Allocated.Reason, printable.Line(s.Allocated.Message))
			case s.Service != "" && errors.Is(err, ask.ErrNoAddress):
				return fmt.Errorf("the Service %s holds no address: %s", name, s.why())
			}
		}
		return err
	}
}

// names returns what a question may mean: a Service by its name alone or as
// kubectl takes it, service/NAME, is in the namespace of -n or of the context.
func (c *cluster) names(question string) []string {
	kind, name, typed := strings.Cut(question, "/")
	if !typed {
		kind, name = "service", question
	}
	if !isServiceKind(kind) || len(validation.IsDNS1035Label(name)) > 0 {
		return []string{question}
	}
	return []string{question, c.current() + "/" + name}
}

func isServiceKind(word string) bool { return word == "service" || word == "services" || word == "svc" }

// announced returns the message of a Service's condition Announced, empty if it is
// not known.
func (c *cluster) announced(ctx context.Context, key string) string {
	return c.lookUp(ctx, key).Announced.Message
}

// lookUp returns the Service NAMESPACE/NAME, zero if it cannot be read.
func (c *cluster) lookUp(ctx context.Context, key string) service {
	namespace, name, isService := strings.Cut(key, "/")
	client, err := c.Client()
	if err != nil || !isService {
		return service{}
	}
	ctx, cancel := context.WithTimeout(ctx, optionalWithin)
	defer cancel()
	svc, err := client.CoreV1().Services(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return service{}
	}
	return newService(*svc)
}
