package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// Run opens a client, calls do(), and closes the client. Errors contain the addresses of the brokers.
func (o *Options) Run(do func(cl *kgo.Client) error) error {
	cl, err := o.Open()
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := do(cl); err != nil {
		return o.Error(err)
	}
	return nil
}

// Show prints the values that ask() returns: either one JSON object per line, or a table. The lines of
// the table are written by text(), with tabs between the columns. If ask() returns values and an error,
// Show prints the values and then returns the error.
func Show[T any](cmd *cobra.Command, o *Options, ask func(context.Context, *kgo.Client) ([]T, error), text func(io.Writer, []T)) error {
	return o.Run(func(cl *kgo.Client) error {
		list, err := ask(cmd.Context(), cl)
		if err != nil && len(list) == 0 {
			return err
		}
		return errors.Join(err, command.PrintOnce(cmd, list, func(list []T) error {
			return printValues(cmd.OutOrStdout(), o.JSON(), list, text)
		}))
	})
}

// forEachName is used with Show. It returns a function that calls ask() for every name and collects the
// results. It goes on after an error, and returns the other results with all errors. ask() puts the name
// into its error. If it wraps the error with admin.Partial, its result is kept too.
func forEachName[T any](names []string, ask func(context.Context, *kgo.Client, string) (T, error)) func(context.Context, *kgo.Client) ([]T, error) {
	return func(ctx context.Context, cl *kgo.Client) ([]T, error) {
		var out []T
		var errs []error
		for i, name := range names {
			one, err := ask(ctx, cl, name)
			if err == nil || admin.IsPartial(err) {
				out = append(out, one)
			}
			errs = append(errs, err)
			if rest := names[i+1:]; ctx.Err() != nil && len(rest) > 0 {
				errs = append(errs, fmt.Errorf("not done: %s", strings.Join(rest, ", ")))
				break
			}
		}
		return out, errors.Join(errs...)
	}
}

// printValues prints one JSON object per value, or the table that text() writes.
func printValues[T any](out io.Writer, asJSON bool, list []T, text func(io.Writer, []T)) error {
	if asJSON {
		return command.JSON(out, list)
	}
	return command.Table(out, func(w io.Writer) { text(w, list) })
}

// printList prints one JSON object per value, or a table with one row per value.
func printList[T any](out io.Writer, asJSON bool, list []T, header string, row func(T) string) error {
	return printValues(out, asJSON, list, func(w io.Writer, list []T) {
		fmt.Fprintln(w, header)
		for _, value := range list {
			fmt.Fprintln(w, row(value))
		}
	})
}

func printNotes(cmd *cobra.Command, notes ...string) {
	for _, note := range notes {
		fmt.Fprintln(cmd.ErrOrStderr(), human.Text(note))
	}
}

// printLinesTo returns the Notice callback of an operation.
func printLinesTo(w io.Writer) func(line string) {
	return func(line string) { fmt.Fprintln(w, line) }
}
