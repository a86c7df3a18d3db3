package groups

import (
	"strconv"
	"time"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/console/web"
)

func redriveForm(r *web.Request) (web.View, error) {
	q, err := describeQueue(r)
	if err != nil {
		return web.View{}, err
	}
	return web.View{Title: "Redrive the dead letters of " + label(q.Group), Parents: q.parents(), Body: redriveFields(r, queueTopics(q.Report))}, nil
}

// causeChoices are the values of --cause.
var causeChoices = []web.Option{
	{Value: "", Text: "Any, except skipped jobs and unreadable times"},
	{Value: "rejected", Text: "Rejected by a member"},
	{Value: "failed", Text: "Failed too often"},
	{Value: "too-old", Text: "Too old"},
	{Value: "skipped", Text: "Skipped by an operator"},
	{Value: "bad-time", Text: "Unreadable time"},
	{Value: "unknown", Text: "Unknown"},
}

// redriveCommand returns "share redrive" with the input of the form. Its times are absolute, so it sends no letter
// that is newer than the preview.
func redriveCommand(r *web.Request) (web.Command, error) {
	c := web.Gregor("share redrive", r.Param("name")).Flag("topic", r.Field("topic")).Flag("key", r.Field("key")).Flag("cause", r.Field("cause"))
	if r.Site.HideRecords && r.Field("key") != "" { // the count would tell whether a record has this key
		return c, web.Forbidden("This console hides records, so it cannot select letters by their key.")
	}
	if count := r.NumberField("count"); count != "" {
		n, err := strconv.ParseInt(count, 10, 64)
		if err != nil || n < 1 {
			return c, web.Invalid("Write the number of letters as a whole number from 1, or leave it empty for all.")
		}
		c = c.Flag("count", strconv.FormatInt(n, 10))
	}
	if text := r.Field("since"); text != "" {
		since, ok := admin.ParseTime(text)
		if !ok {
			return c, web.Invalid("Write a time like 2026-01-31 12:00, which is in UTC, or a duration like 15m before now.")
		}
		c = c.Flag("since", since.Format(time.RFC3339Nano))
	}
	return c.Flag("until", time.UnixMilli(time.Now().UnixMilli()+1).UTC().Format(time.RFC3339Nano)), nil
}

func planRedrive(r *web.Request) (web.Plan, error) {
	c, err := redriveCommand(r)
	if err != nil {
		return web.Plan{}, err
	}
	results, err := web.Ask[share.Redriven](r, c.Switch("dry-run", true))
	switch {
	case r.Context().Err() != nil:
		return web.Plan{}, web.Invalid("Counting the letters takes too long. Limit their number, or run this in a terminal: %s", r.Site.Line(c))
	case len(results) != 1 || !results[0].Complete:
		return web.Plan{}, refusal(err)
	}
	counted := results[0] // err now says why a letter is unsendable
	plan := web.Plan{Preview: redrivePreview(counted, err), Button: "Send " + counted.Amount(), Next: address("/queue", counted.Group)}
	if counted.Sent > 0 {
		plan.Commands = []web.Command{c.Switch("skip-unsendable", counted.Unsendable > 0).Switch("execute", counted.Copies > 0)}
	}
	return plan, nil
}
