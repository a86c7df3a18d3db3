package web

import (
	"context"

	"github.com/a-h/templ"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/consequence"
)

// Previewed gives a plan its command, whose dry run supplies the consequences or the refusal. The confirmation repeats
// the dry run, and fails if the consequences are worse. The user must type `name` if they are final.
func Previewed(r *Request, plan Plan, c Command, name string) (Plan, error) {
	site, user, state := r.Site, r.User, r.Health()
	dryRun := func(ctx context.Context) (list consequence.List, _ error) {
		results, err := decodeOutput[struct{ Consequences consequence.List }](ctx, site, user, state, c.Switch("dry-run", true))
		for _, result := range results {
			list = append(list, result.Consequences...)
		}
		return list, err
	}
	shown, err := dryRun(r.Context())
	if err != nil {
		return Plan{}, err
	}
	plan.Commands = []Command{c.Switch("execute", true)}
	plan.Check = func(ctx context.Context, _ *kgo.Client) error {
		now, err := dryRun(ctx)
		if err != nil {
			return err
		}
		return now.CheckAgainst(shown)
	}
	if plan.Preview == nil {
		plan.Preview = templ.NopComponent
	}
	plan.Preview = templ.Join(Consequences(shown), plan.Preview)
	if shown.NeedsConfirmation() {
		plan.Destroys, plan.IsUndoable = name, false
	}
	return plan, nil
}

func toneOf(c consequence.Consequence) Tone {
	switch {
	case c.IsFinal:
		return Bad
	case c.Kind == consequence.Note || c.Kind == consequence.Replaces || c.Count == 0 && c.UndoMs == 0:
		return Plain
	}
	return Warning
}
