// Package records has the console's pages for the records of a topic, and the audit log.
//
// A [reader] fetches ranges of offsets with the user's client. It joins no group. A [selection] keeps one page of the
// records that a reader finds: lists, searches, the live tail and the audit log differ only in its bounds and limits.
// A page lies between two [cut]s, which have an offset for each partition, so paging has no gaps and no repeats.
//
// A page is ordered by timestamps, but within a partition always by offsets, so a late record appears beside its
// neighbours. From with a time leaves out older late records. JSON is shown without the escapes of visible characters;
// Text, Hex, Download and exports keep the stored spelling. An export fails if a partition cannot be read, or if it
// needs a registry that fails.
package records

import (
	"net/http"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/console/web"
)

var errHidden = web.Forbidden("This console does not show records. Use 'gregor consume' to read them.")

// pages has what the readers of one console share.
type pages struct {
	// Pages have their own slots, so that a row still opens while searches and tails run.
	short, long slots
	// largeBatch has an element while a reader holds a batch of more than smallBatchBytes.
	largeBatch chan struct{}
	largeLine  chan struct{} // the same for a line of an export
	// converting has an element for each record that is being decoded, which can take many times its size.
	converting chan struct{}
}

// Add adds the routes of this package.
func Add(s *web.Site) {
	p := &pages{largeBatch: make(chan struct{}, 1), largeLine: make(chan struct{}, 1)}
	p.converting = make(chan struct{}, s.Fit(4, 1))
	p.short.limit = int(s.Fit(readersPerConsole, 2))
	p.long.limit = p.short.limit
	p.short.what, p.long.what = "pages of records", "searches, live tails and exports"
	route := func(path string, slots *slots, handle handler) {
		s.Stream("GET /topics/{topic}"+path, slots.guard(func(w http.ResponseWriter, r *web.Request) error {
			if r.Site.HideRecords {
				return errHidden
			}
			return handle(w, r)
		}))
	}
	route("/records", &p.short, page(p.list))
	route("/records/{partition}/{offset}", &p.short, page(p.record))
	route("/records/{partition}/{offset}/raw", &p.short, p.raw)
	route("/records/search", &p.long, p.search)
	route("/records/tail", &p.long, p.tail)
	route("/records/export", &p.long, p.export)
	s.Stream("GET /audit", p.short.guard(page(p.audit)))
	s.Action("/topics/{topic}/produce", web.Action{Form: produceForm, Plan: planProduce, Needs: mayProduce, HasRecord: true})
	s.Action("/topics/{topic}/records/{partition}/{offset}/again", p.recordAction("Send again", false))
	s.Action("/topics/{topic}/records/{partition}/{offset}/delete-key", p.recordAction("Delete this key", true))
	s.Action("/topics/{topic}/records/{partition}/{offset}/redrive",
		web.Action{Form: recordForm("Send a dead letter back"), Plan: p.planRedrive, Needs: web.OnGroup(kmsg.ACLOperationRead)})
}

// handler returns an error only if it has written nothing.
type handler func(http.ResponseWriter, *web.Request) error

func page(view func(*web.Request) (web.View, error)) handler {
	return func(w http.ResponseWriter, r *web.Request) error {
		limited, cancel := r.WithTimeout(pageLimits.time)
		defer cancel()
		v, err := view(limited)
		if err == nil {
			r.Show(w, v)
		}
		return err
	}
}

func recordsURL(topic string) string { return web.TopicURL(topic) + "/records" }

func belowRecords(topic string) []web.Link {
	return []web.Link{web.Topics, {Text: topic, URL: web.TopicURL(topic)}, {Text: "Records", URL: recordsURL(topic)}}
}

func recordURL(topic string, partition int32, offset int64) string {
	return recordsURL(topic) + "/" + web.ID(partition) + "/" + web.ID(offset)
}
