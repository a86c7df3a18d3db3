package topics

import (
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/console/web"
)

func deleteForm(r *web.Request) (web.View, error) {
	return web.View{Title: "Delete topic " + nameOf(r), Parents: below(r)}, nil
}

func planDelete(r *web.Request) (web.Plan, error) {
	name := nameOf(r)
	d, err := describe(r, "topic delete")
	if err != nil {
		return web.Plan{}, err
	}
	plan := web.Plan{Preview: deletePreview(len(d.Partitions), d.bytes, d.remoteSize()), Button: "Delete topic", Next: web.Topics.URL,
		Destroys: name, IsUndoable: true}
	return web.Previewed(r, plan, web.Gregor("topic delete", name), name)
}

func emptyForm(r *web.Request) (web.View, error) {
	return web.View{Title: "Empty topic " + nameOf(r), Parents: below(r)}, nil
}

// planEmpty names the present ends, so that records that arrive after the preview are kept.
func planEmpty(r *web.Request) (web.Plan, error) {
	name := nameOf(r)
	partitions, err := topic.PlanEmpty(r.Context(), r.Client, name, nil, time.Time{})
	if err != nil {
		return web.Plan{}, web.Explained(r, "topic empty", err)
	}
	var ends []string
	for _, p := range partitions {
		ends = append(ends, admin.OffsetText(p.Before))
	}
	plan := web.Plan{Preview: emptyPreview(), Button: "Empty topic", Next: web.TopicURL(name)}
	return web.Previewed(r, plan, web.Gregor("topic empty", name).Flag("before", strings.Join(ends, ",")), name)
}
