package main

import (
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/version"
)

const program = "kubectl baremetal"

// newCommand returns the whole command line.
func newCommand() *cobra.Command {
	c := newCluster()
	cmd := &cobra.Command{
		Use:           "kubectl-baremetal",
		Short:         "See what ccm-baremetal does, and take nodes out of service",
		Long:          help,
		Example:       examples,
		Version:       version.String(),
		Annotations:   map[string]string{cobra.CommandDisplayNameAnnotation: program},
		SilenceUsage:  true, // it would hide the error
		SilenceErrors: true, // main prints it
	}
	cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return fmt.Errorf("%w; see %s --help", err, c.CommandPath())
	})
	cmd.CompletionOptions.DisableDefaultCmd = true
	c.addFlags(cmd.PersistentFlags())
	look := inspect.Options{Program: program, Cluster: func() inspect.Cluster { return c }}
	cmd.AddCommand(newStatusCommand(c), newPoolsCommand(c), newServicesCommand(c))
	cmd.AddCommand(ask.Commands(ask.Options{
		Program: program,
		Asked:   "the announcer on --node, or the first that answers, or a saved page (--file)",
		Pages:   func() ask.Pages { return &pages{cluster: c} },
		Names:   c.names,
		Why:     c.why,
	})...)
	cmd.AddCommand(newDrainCommand(c), newUndrainCommand(c), inspect.NewCheckConfigCommand(look), inspect.NewImportCommand(look), newDoctorCommand(c), newDumpCommand(c), newUICommand(c))
	return cmd
}

// printer prints itself for people.
type printer interface{ Print(io.Writer) error }

// show prints a value as the flag --output says.
func show(cmd *cobra.Command, output string, value printer) error {
	text, err := format(output, value)
	if err != nil {
		return err
	}
	_, err = cmd.OutOrStdout().Write(text)
	return err
}

// format returns a value as the flag --output says.
func format(output string, value printer) ([]byte, error) {
	var b bytes.Buffer
	switch output {
	case "text", "wide":
		err := value.Print(&b)
		return b.Bytes(), err
	case "json":
		err := ask.PrintJSON(&b, value)
		return b.Bytes(), err
	case "yaml":
		return yaml.Marshal(value)
	case "name":
		if list, ok := value.(serviceList); ok {
			for _, s := range list.Services {
				fmt.Fprintln(&b, "service/"+s.Service[strings.Index(s.Service, "/")+1:])
			}
			return b.Bytes(), nil
		}
	}
	return nil, fmt.Errorf("--output is text, wide, json or yaml, and of services also name; not %q", output)
}

// withOutput adds the flag --output.
func withOutput(cmd *cobra.Command, output *string) *cobra.Command {
	cmd.Flags().StringVarP(output, "output", "o", "text", "text, json or yaml; wide is text")
	return cmd
}
