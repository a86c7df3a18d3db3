package human

import "fmt"

// UsageError is an error in the command line. The program ends with exit code 2.
type UsageError struct{ error }

// Usage returns an error in the command line.
func Usage(format string, args ...any) error { return UsageError{fmt.Errorf(format, args...)} }

// AsUsage marks an error as a UsageError.
func AsUsage(err error) error { return UsageError{err} }

// Unwrap returns the error that UsageError wraps.
func (e UsageError) Unwrap() error { return e.error }
