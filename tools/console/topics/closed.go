package topics

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/console/parts"
	"github.com/gregorbroker/gregor/tools/console/web"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

// closedMark says why a topic refuses producers, or what a mirror reports on it. Other topics have the zero value.
type closedMark struct {
	tone        web.Tone
	short, long string
}

// closedMarks returns the marks of the closed ones among some topics. A topic that cannot be described gets none, and a
// copy whose report cannot be read is only marked as closed.
func closedMarks(r *web.Request, names ...string) map[string]closedMark {
	limited, cancel := r.WithTimeout(parts.DetailTimeout)
	defer cancel()
	key, marks := prop.GregorMirrorSource.Name(), map[string]closedMark{}
	names = limited.PermittedTopics(kmsg.ACLOperationDescribeConfigs, names)
	found, _ := config.Ask(limited.Context(), r.Client, kmsg.ConfigResourceTypeTopic, names, key)
	hasCopies := false
	for i := range found {
		closed := admin.ClosedError{Topic: found[i].ResourceName, Source: config.Values(&found[i])[key]}
		switch closed.Source {
		case "":
		case extensions.FromBackup:
			marks[closed.Topic] = closedMark{web.Warning, "restoring", "The " + closed.Error()}
		default:
			marks[closed.Topic] = closedMark{web.Plain, "closed", "The " + closed.Error()}
			hasCopies = true
		}
	}
	if !hasCopies {
		return marks
	}
	copies, _ := mirror.Status(limited.Context(), r.Client, names...)
	for _, t := range copies {
		marks[t.Topic] = markOfCopy(t)
	}
	return marks
}

func markOfCopy(t mirror.TopicStatus) closedMark {
	m := closedMark{web.Plain, "mirror", "This copy of cluster " + t.Source + " refuses producers."}
	problem := cmp.Or(t.Problem, t.OffsetsProblem, t.Gap())
	switch {
	case t.State == mirror.Moved:
		return closedMark{web.Plain, t.State, "This topic has moved here from cluster " + t.Source + "."}
	case t.HasMoved, t.State == mirror.Blocked:
		return closedMark{web.Bad, "mirror " + t.State, "The mirror reports: " + problem}
	case t.State == mirror.Closed:
		m.short = "closed"
	case t.NeedsAction():
		m.tone, m.short = web.Bad, "mirror "+t.State
	}
	switch lag := web.Duration(time.Duration(t.LagSeconds * float64(time.Second))); {
	case t.LagSeconds >= 0:
		m.short += ", " + lag + " behind"
		m.long += " It is " + web.Count(t.LagRecords, "record", "records") + " and " + lag + " behind."
	case t.State == mirror.Copying:
		m.short += ", first copy"
		m.long += " Its first copy is missing " + web.Count(t.LagRecords, "record", "records") + "."
	}
	if problem != "" {
		m.long += " Note: " + problem
	}
	return m
}
