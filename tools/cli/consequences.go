package cli

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// previewed is a change whose dry run has consequences.
type previewed[T any] struct {
	// question is asked at a terminal. With asksOnlyIfFinal, a change that loses nothing needs no answer.
	question        string
	asksOnlyIfFinal bool
	// isAlwaysFinal is for a change whose subject can appear right after the preview, such as a transaction.
	isAlwaysFinal bool
	// checkFlags, unless it is nil, returns an error if the change needs a flag besides --execute. A yes replaces that flag.
	checkFlags func(consequence.List) error
	// run makes the change, or only its dry run. It may return results together with an error.
	run          func(ctx context.Context, cl *kgo.Client, dryRun bool) ([]T, error)
	consequences func(T) consequence.List
}

// guarded is used with Show. It implements the rule that a change which loses data for good needs a yes or --execute.
func (p previewed[T]) guarded(cmd *cobra.Command, o *Options) func(context.Context, *kgo.Client) ([]T, error) {
	return func(ctx context.Context, cl *kgo.Client) ([]T, error) {
		if command.DryRun(cmd) {
			results, list, err := p.preview(ctx, cl)
			if !o.JSON() {
				printConsequences(cmd, list)
			}
			return results, err
		}
		if err := o.NameCluster(ctx, cmd, cl); err != nil {
			return nil, err
		}
		if !command.Executes(cmd) || p.checkFlags != nil {
			if err := p.confirm(ctx, cmd, cl); err != nil {
				return nil, err
			}
		}
		return p.run(ctx, cl, false)
	}
}

func (p previewed[T]) preview(ctx context.Context, cl *kgo.Client) ([]T, consequence.List, error) {
	results, err := p.run(ctx, cl, true)
	var list consequence.List
	for _, result := range results {
		list = append(list, p.consequences(result)...)
	}
	return results, list, err
}

// confirm returns nil if the change may be made. The change itself reports the errors of a partial preview again.
func (p previewed[T]) confirm(ctx context.Context, cmd *cobra.Command, cl *kgo.Client) error {
	results, shown, err := p.preview(ctx, cl)
	if len(results) == 0 {
		return err
	}
	isFinal := p.isAlwaysFinal || shown.IsFinal()
	switch {
	case isFinal || shown.NeedsConfirmation() || command.Asks(cmd) && !p.asksOnlyIfFinal:
		printConsequences(cmd, shown)
	case p.asksOnlyIfFinal:
		printConsequences(cmd, slices.DeleteFunc(shown, func(c consequence.Consequence) bool { return c.Kind != consequence.Note }))
		return nil
	default:
		return nil
	}
	if refusal := p.requireConsent(cmd, shown, isFinal); refusal != nil {
		return errors.Join(err, refusal)
	}
	if !command.Asks(cmd) {
		return nil
	}
	results, now, err := p.preview(ctx, cl)
	if len(results) == 0 {
		return err
	}
	if err := now.CheckAgainst(shown); err != nil {
		return errors.Join(errors.New("nothing was changed"), err)
	}
	return nil
}

func (p previewed[T]) requireConsent(cmd *cobra.Command, shown consequence.List, isFinal bool) error {
	if p.checkFlags != nil {
		missing := p.checkFlags(shown)
		if missing == nil && !isFinal || missing != nil && !command.Asks(cmd) {
			return missing
		}
	}
	return command.Require(cmd, p.question)
}

// printConsequences begins each line with its subject if the list has several.
func printConsequences(cmd *cobra.Command, list consequence.List) {
	hasSeveral := slices.ContainsFunc(list, func(c consequence.Consequence) bool { return c.Subject != list[0].Subject })
	for _, c := range list {
		if hasSeveral {
			c.Text = c.Subject + ": " + c.Text
		}
		printNotes(cmd, c.Text)
	}
}
