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
		if !command.Executes(cmd) {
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
	needsAnswer := p.isAlwaysFinal || shown.IsFinal() || shown.Has(consequence.Reorders) || command.Asks(cmd) && !p.asksOnlyIfFinal
	if !needsAnswer {
		return nil
	}
	printConsequences(cmd, shown)
	if refusal := command.Require(cmd, p.question); refusal != nil {
		return errors.Join(err, refusal)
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
