package topics

import (
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/activity"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/console/parts"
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
	users := activity.Read(r.Context(), r.Client, []topic.Topic{*d.Topic})[0].BeforeDeletion()
	return web.Plan{Preview: deletePreview(name, d.Internal, len(d.Partitions), d.records, d.bytes, d.remoteSize(), users), Commands: []web.Command{web.Gregor("topic delete", name)},
		Button: "Delete topic", Destroys: name, Check: parts.IsSameTopic(name, d.ID), Next: web.Topics.URL}, nil
}

func emptyForm(r *web.Request) (web.View, error) {
	return web.View{Title: "Empty topic " + nameOf(r), Parents: below(r)}, nil
}

// planEmpty names the present ends, so that records that arrive after the preview are kept.
func planEmpty(r *web.Request) (web.Plan, error) {
	name := nameOf(r)
	var partitions []topic.Emptied
	t, err := lookUp(r.Context(), r.Client, name)
	if err == nil {
		partitions, err = topic.PlanEmpty(r.Context(), r.Client, name, nil, time.Time{})
	}
	if err != nil {
		return web.Plan{}, web.Explained(r, "topic empty", err)
	}
	var ends []string
	var records int64
	for _, p := range partitions {
		ends, records = append(ends, admin.OffsetText(p.Before)), records+p.Records
	}
	return web.Plan{Preview: emptyPreview(name, records), Button: "Empty topic", Destroys: name, Check: parts.IsSameTopic(name, t.ID), Next: web.TopicURL(name),
		Commands: []web.Command{web.Gregor("topic empty", name).Flag("before", strings.Join(ends, ",")).Switch("execute", true)}}, nil
}
