// Package exit names the exit codes of the commands, and attaches them to errors.
package exit

import "errors"

// Exit codes. Changing a value is an API change. Only check-config, import, allocations and
// cleanup use codes other than Failure.
const (
	Failure       = 1 // any error without a code of its own
	InvalidConfig = 1 // a configuration, or a source of import, has errors
	Usage         = 2 // the command line is wrong
	IOError       = 2 // a file or the cluster cannot be read, or the result cannot be written
	ConfigRefused = 3 // a configuration is valid, but the controller would refuse it
	LossyImport   = 3 // import lost a setting, or a Service would not keep its IP
	HarmfulEdit   = 4 // check-config --exit-code: an edit affects an IP in use, or adds a warning
	UncheckedEdit = 5 // check-config --exit-code: the effect of an edit is not fully checked
)

type codedError struct {
	error
	code int
}

func (e codedError) Unwrap() error { return e.error }

// With wraps err, which must not be nil, so that Code returns code for it.
func With(code int, err error) error { return codedError{err, code} }

// Code returns the exit code for err: 0 for nil, the code attached by With, or else Failure.
func Code(err error) int {
	var coded codedError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &coded):
		return coded.code
	}
	return Failure
}
