package command

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gregorbroker/gregor/tools/human"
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
		results := new(collected)
		cmd.SetContext(context.WithValue(cmd.Context(), resultsKey{}, results))
		err := forEachCombination(flags, func() error { return run(cmd, args) }, func(err error) bool {
			return errors.As(err, new(human.UsageError)) || errors.Is(err, ErrDeclined) || cmd.Context().Err() != nil
		})
		if results.print != nil {
			err = errors.Join(err, results.print())
		}
		return err
	}
}

// collected has the results of the runs so far.
type collected struct {
	list  any
	print func() error
}

type resultsKey struct{}

// PrintOnce prints a list. If the command runs for several values, it prints all their lists together after the last run.
func PrintOnce[T any](cmd *cobra.Command, list []T, print func([]T) error) error {
	results, repeats := cmd.Context().Value(resultsKey{}).(*collected)
	if !repeats {
		return print(list)
	}
	earlier, _ := results.list.([]T)
	list = append(earlier, list...)
	results.list, results.print = list, func() error { return print(list) }
	return nil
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
