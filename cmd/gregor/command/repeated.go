package command

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// RunForEachValue lets the named flags of a command be given several times, where pflag would keep only the last value.
// The command runs once for each combination of their values, and goes on after an error.
func RunForEachValue(cmd *cobra.Command, names ...string) {
	var flags []*repeatedValue
	for _, name := range names {
		f := cmd.Flags().Lookup(name)
		v := &repeatedValue{Value: f.Value}
		f.Value = v
		f.Usage += "; may be given several times"
		flags = append(flags, v)
	}
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return forEachCombination(flags, func() error { return run(cmd, args) }, func(err error) bool {
			return errors.As(err, new(UsageError)) || errors.Is(err, ErrDeclined) || cmd.Context().Err() != nil
		})
	}
}

// repeatedValue collects the distinct values of a flag.
type repeatedValue struct {
	pflag.Value
	texts []string
}

// Set implements pflag.Value.
func (v *repeatedValue) Set(text string) error {
	if !slices.Contains(v.texts, text) {
		v.texts = append(v.texts, text)
	}
	return v.Value.Set(text)
}

// forEachCombination sets the flags to each combination of their values, and calls run. It ends early after an error for
// which isFinal is true.
func forEachCombination(flags []*repeatedValue, run func() error, isFinal func(error) bool) (failed error) {
	if len(flags) == 0 {
		return run()
	}
	first, rest := flags[0], flags[1:]
	if len(first.texts) < 2 {
		return forEachCombination(rest, run, isFinal)
	}
	for _, text := range first.texts {
		_ = first.Value.Set(text) // the parser of the command line has accepted it
		failed = errors.Join(failed, forEachCombination(rest, run, isFinal))
		if failed != nil && isFinal(failed) {
			break
		}
	}
	return failed
}
