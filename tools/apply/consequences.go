package apply

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/preview"
	"github.com/gregorbroker/gregor/tools/apply/plan"
)

// addConsequences gives each change of an existing topic or queue its consequences. Its line shows the values already.
func (r *Run) addConsequences(ctx context.Context, p *plan.Plan, state *plan.State) {
	var edits []config.Edit
	for _, e := range p.TopicEdits {
		edits = append(edits, e.Edit)
	}
	for _, q := range p.Queues {
		if len(state.Queues[q.Name].Topics) > 0 {
			edits = append(edits, q.Edit.Edit)
		}
	}
	type line struct{ kind, name, key string }
	byLine := map[line]consequence.List{}
	for i, list := range preview.Deletions(ctx, r.Client, edits) {
		kind := "queue"
		if edits[i].Kind == kmsg.ConfigResourceTypeTopic {
			kind = "topic"
		}
		for _, c := range list {
			at := line{kind, edits[i].Name, c.Key}
			byLine[at] = append(byLine[at], c)
		}
	}
	var grown []string
	for _, t := range p.GrownTopics {
		grown = append(grown, t.Name)
	}
	for name, list := range preview.Growth(ctx, r.Client, grown...) {
		byLine[line{"topic", name, "partitions"}] = list
	}
	for i := range p.Changes {
		c := &p.Changes[i]
		c.Consequences = byLine[line{c.Kind, c.Name, c.Key}]
		c.DeletesRecords = c.Consequences.IsFinal()
	}
}
