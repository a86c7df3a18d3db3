package topics

import (
	"github.com/gregorbroker/gregor/cmd/gregor/console/parts"
	"github.com/gregorbroker/gregor/cmd/gregor/console/web"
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
	return web.Plan{Preview: deletePreview(name, d.Internal, len(d.Partitions), d.records, d.bytes, d.remoteSize()), Commands: []web.Command{web.Gregor("topic delete", name)},
		Button: "Delete topic", Destroys: name, Check: parts.IsSameTopic(name, d.ID), Next: web.Topics.URL}, nil
}
