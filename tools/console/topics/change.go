package topics

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/console/parts"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// lookUp returns a topic without its offsets and configurations.
func lookUp(ctx context.Context, cl *kgo.Client, name string) (*topic.Topic, error) {
	_, list, err := topic.Read(ctx, cl, []string{name})
	if len(list) == 0 {
		return nil, err
	}
	return &list[0], nil
}

func growForm(r *web.Request) (web.View, error) {
	t, err := lookUp(r.Context(), r.Client, nameOf(r))
	if err != nil {
		return web.View{}, web.Explained(r, "topic describe", err)
	}
	field := web.Field{Name: "partitions", Label: "Partitions afterwards", Required: true,
		Help: fmt.Sprintf("The topic has %s. The number can never be lowered.", web.Count(len(t.Partitions), "partition", "partitions"))}
	return web.View{Title: "Add partitions to " + t.Topic, Parents: below(r), Body: web.Input(r, "number", field)}, nil
}

func planGrow(r *web.Request) (web.Plan, error) {
	name := nameOf(r)
	to, err := count(r, "partitions", 32)
	if err != nil {
		return web.Plan{}, err
	}
	t, err := lookUp(r.Context(), r.Client, name)
	if err != nil {
		return web.Plan{}, err
	}
	if int(to) <= len(t.Partitions) {
		return web.Plan{}, web.Invalid("Enter a number above %d, which the topic has now.", len(t.Partitions))
	}
	c := web.Gregor("topic add-partitions", name).Flag("to", flagOf(to))
	planned, err := web.Ask[cli.TopicResult](r, c.Switch("dry-run", true))
	if err != nil {
		return web.Plan{}, err
	}
	if planned[0].Consequences.Has(consequence.Reorders) {
		c = c.Flag("confirm-reordering", name)
	}
	return web.Previewed(r, web.Plan{Preview: growPreview(len(t.Partitions), to), Button: "Add partitions", Next: web.TopicURL(name)}, c, name)
}

// entryOf returns the configuration that the parameter key names.
func entryOf(r *web.Request) (config.Entry, error) {
	all, err := parts.Entries(r, resourceOf(r))
	if err != nil {
		return config.Entry{}, err
	}
	i := slices.IndexFunc(all, func(e config.Entry) bool { return e.Key == r.Param("key") })
	if i < 0 {
		return config.Entry{}, web.NotFound("Topics have no configuration %s.", r.Param("key"))
	}
	return all[i], nil
}

func isOwn(e config.Entry) bool { return e.Source == "DYNAMIC_TOPIC_CONFIG" }

func valueOf(e config.Entry) string {
	if e.Value == nil {
		return ""
	}
	return *e.Value
}

func changeForm(r *web.Request) (web.View, error) {
	e, err := entryOf(r)
	parents := append(below(r), web.Link{Text: "Configuration", URL: web.TopicURL(nameOf(r)) + "/config"})
	return web.View{Title: "Change " + e.Key, Parents: parents, Body: changeFields(r, e)}, err
}

func planChange(r *web.Request) (web.Plan, error) {
	name, value := nameOf(r), r.Field("value")
	old, err := entryOf(r)
	if err != nil {
		return web.Plan{}, err
	}
	if value, err = config.PlainValue(old.Key, value); err != nil {
		return web.Plan{}, web.Invalid("%v", err)
	}
	c := web.Gregor("config set", "topic", name, old.Key+"="+value)
	if r.Field("unset") != "" {
		c = web.Gregor("config unset", "topic", name, old.Key)
	}
	return web.Previewed(r, web.Plan{Button: "Change configuration", Next: web.TopicURL(name) + "/config"}, c, name)
}
