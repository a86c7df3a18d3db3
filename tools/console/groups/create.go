package groups

import (
	"context"
	"errors"
	"strings"
	"unicode"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/console/web"
	"github.com/gregorbroker/gregor/tools/human"
)

func creationForm(r *web.Request) (web.View, error) {
	return web.View{Title: "Create a queue", Parents: []web.Link{web.Queues}, Body: creationFields(r)}, nil
}

// creationCommand returns "share create" with the input of the form. The fields have the names of its flags.
func creationCommand(r *web.Request) (web.Command, error) {
	topics := strings.FieldsFunc(r.Field("topics"), func(c rune) bool { return c == ',' || unicode.IsSpace(c) })
	c := web.Gregor("share create", append([]string{r.Field("queue")}, topics...)...).Switch("exactly-once", r.Field("exactly-once") != "")
	for _, flag := range []string{"from", "order", "lock-duration", "job-timeout", "retry-delay", "dead-letter-topic"} {
		c = c.Flag(flag, r.Field(flag))
	}
	for _, flag := range []string{"lock-duration", "job-timeout", "retry-delay"} {
		if _, err := human.ParseDuration(r.Field(flag)); err != nil && r.Field(flag) != "" {
			return c, web.Invalid("%s is not a duration. Write a number with its unit, such as 30s or 5m.",
				r.Field(flag))
		}
	}
	c, ok := c.Number("delivery-limit", r.Field("delivery-limit"))
	if !ok {
		return c, web.Invalid("Write the delivery limit as a whole number.")
	}
	if r.Field("queue") == "" || len(topics) == 0 {
		return c, web.Invalid("Write a name for the queue, and at least one topic.")
	}
	return c, nil
}

func planCreation(r *web.Request) (web.Plan, error) {
	c, err := creationCommand(r)
	if err != nil {
		return web.Plan{}, err
	}
	results, err := web.Ask[share.Created](r, c.Switch("dry-run", true))
	if err != nil || len(results) != 1 {
		return web.Plan{}, refusal(err)
	}
	name := results[0].Group
	if results[0].Result != "created" {
		return web.Plan{}, web.Invalid("The queue %s exists. Choose another name.", name)
	}
	check := func(ctx context.Context, cl *kgo.Client) error { // the command would change the settings of a queue that exists
		found, err := share.Summarize(ctx, cl, []string{name})
		if len(found) == 0 {
			return err
		}
		own, err := config.Get(ctx, cl, config.Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: name}, false)
		if share.IsQueue(own) {
			return errors.New("a queue with this name was created after the preview")
		}
		return err
	}
	return web.Plan{Preview: creationPreview(results[0], r.Field("from") != "earliest"), Commands: []web.Command{c}, Button: "Create queue",
		Check: check, Next: address("/queue", name)}, nil
}
