package topics

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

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
	id := d.ID
	isSame := func(ctx context.Context, cl *kgo.Client) error {
		t, err := lookUp(ctx, cl, name)
		if err == nil && t.ID != id {
			return fmt.Errorf("topic %s was deleted and created again after the preview", name)
		}
		return err
	}
	return web.Plan{Preview: deletePreview(name, d.Internal, len(d.Partitions), d.records, d.bytes, d.remoteSize()), Commands: []web.Command{web.Gregor("topic delete", name)},
		Button: "Delete topic", Destroys: name, Check: isSame, Next: web.Topics.URL}, nil
}
