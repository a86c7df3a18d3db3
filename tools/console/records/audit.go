package records

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/audit"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/filter"
	"github.com/gregorbroker/gregor/tools/admin/rawjson"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// auditPageBytes limits the entries that a selection holds. Of a longer entry the page shows the beginning.
const auditPageBytes = 4 << 20

func (p *pages) audit(r *web.Request) (web.View, error) {
	page := web.View{Title: web.AuditLog.Text}
	v := view{topic: strings.TrimSpace(r.Param("topic")), partition: allPartitions}
	if v.topic == "" || r.Site.HideRecords {
		configured, err := auditTopic(r)
		switch {
		case v.topic != "" && v.topic != configured:
			return page, web.Forbidden("This console hides records, so it shows only the topic that the brokers name as their audit log.")
		case configured == "":
			page.Body = noAuditTopic(r, err)
			return page, nil
		}
		v.topic = configured
	}
	err := v.parsePaging(r, pageLimits)
	if err == nil {
		v.filter, err = auditFilter(r.Param("q"), r.Param("event"))
	}
	if err != nil {
		page.Status, page.Body = http.StatusBadRequest, auditPage(r, web.Problem(r, err))
		return page, nil
	}
	rd, err := p.open(r, v, pageTimeouts)
	if err != nil {
		return page, err
	}
	s := newSelection(rd)
	s.limits.time = min(s.limits.time, pageLimits.time)
	s.valueBytes = max(auditPageBytes/pageRows/max(len(rd.cursors), 1), 1<<10)
	err = s.run(r.Context())
	page.Body = auditPage(r, auditList(r, newResult(r, s, web.AuditLog.URL)))
	return page, err
}

// auditTopic returns the topic in the configuration file of the first broker that names one, or "".
func auditTopic(r *web.Request) (string, error) {
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeouts.request)
	defer cancel()
	cluster, err := admin.Brokers(ctx, r.Client)
	if err != nil {
		return "", err
	}
	type answer struct {
		topic string
		err   error
	}
	answers := make(chan answer, len(cluster.Brokers))
	for _, b := range cluster.Brokers {
		go func() {
			topic, err := askAuditTopic(ctx, r.Client.Broker(int(b.NodeID)), b.NodeID)
			answers <- answer{topic, err}
		}()
	}
	for range cluster.Brokers {
		a := <-answers
		if a.topic != "" {
			return a.topic, nil
		}
		err = cmp.Or(err, a.err)
	}
	return "", cmp.Or(err, r.Health().Incomplete())
}

func askAuditTopic(ctx context.Context, broker kmsg.Requestor, id int32) (string, error) {
	name := prop.GregorAuditLogTopic.Name()
	resources, err := config.Ask(ctx, broker, kmsg.ConfigResourceTypeBroker, []string{web.ID(id)}, name)
	if err != nil {
		return "", err
	}
	for _, resource := range resources {
		err = errors.Join(err, kerr.ErrorForCode(resource.ErrorCode))
		for _, c := range resource.Configs {
			// A value that a client has set would be a way to show any topic.
			if c.Name == name && c.Value != nil && c.Source == kmsg.ConfigSourceStaticBrokerConfig {
				return *c.Value, nil
			}
		}
	}
	return "", err
}

// allEvents is the choice that includes the logins. The default leaves them out, because each connection is one.
const allEvents = "all"

// auditEvents are the choices of the filter.
var auditEvents = []web.Option{{Text: "All but logins"}, {Value: allEvents, Text: "All"},
	{Value: audit.Changed, Text: "Changes"}, {Value: audit.Failed, Text: "Failed changes"},
	{Value: audit.Denied, Text: "Denied requests"}, {Value: audit.LoggedIn, Text: "Logins"}, {Value: audit.LoginFailed, Text: "Failed logins"}}

// auditFilter selects the entries of a choice of auditEvents that contain every word. It returns nil if that selects all.
func auditFilter(words, event string) (*filter.Filter, error) {
	if !slices.ContainsFunc(auditEvents, func(o web.Option) bool { return o.Value == event }) {
		return nil, web.Invalid("Choose an event from the list.")
	}
	var all []filter.Matcher
	switch event {
	case allEvents:
	case "":
		isLogin := hasEvent(audit.LoggedIn)
		all = append(all, func(ctx context.Context, line []byte) bool { return !isLogin(ctx, line) })
	default:
		all = append(all, hasEvent(event))
	}
	for word := range strings.FieldsSeq(words) {
		quoted, _ := json.Marshal(word) // an entry has the word in this form
		all = append(all, filter.Text(string(quoted[1:len(quoted)-1])))
	}
	if all == nil {
		return nil, nil
	}
	return filter.OfValues(func(ctx context.Context, line []byte) bool {
		if hash := bytes.LastIndex(line, []byte(`,"previous":"`)); hash >= 0 { // it would match short numbers
			line = line[:hash]
		}
		return !slices.ContainsFunc(all, func(m filter.Matcher) bool { return !m(ctx, line) })
	}), nil
}

func hasEvent(event string) filter.Matcher { return filter.Text(`"event":"` + event + `"`) }

// shownChanges limits the changes that the page shows of one entry.
const shownChanges = 20

// auditEntry is a row of the audit log.
type auditEntry struct {
	audit.Entry
	time    time.Time
	changes []auditChange
	isCut   bool // it has more changes
}

// parseEntry reads as many fields as the beginning of a line has. The event is "" if the line is no entry.
func parseEntry(line content) (e auditEntry) {
	fields, changes, _ := bytes.Cut(line.start, []byte(`,"changes":[`))
	if changes == nil && json.Unmarshal(fields, &e.Entry) == nil {
		e.time, _ = time.Parse(time.RFC3339, e.Time) // the zero time is shown as unknown
		return e
	}
	// The fields before the changes describe the request. They may be cut too, if many operations were allowed.
	complete := []byte("{")
	for rest := bytes.TrimPrefix(fields, complete); ; {
		var name, value []byte
		name, rest = rawjson.NextValue(rest)
		if value, rest = rawjson.NextValue(rest); len(value) == 0 || len(rest) == 0 && changes == nil {
			break
		}
		complete = slices.Concat(complete, name, []byte(":"), value, []byte(","))
	}
	if json.Unmarshal(append(bytes.TrimSuffix(complete, []byte(",")), '}'), &e.Entry) != nil {
		return auditEntry{}
	}
	e.time, _ = time.Parse(time.RFC3339, e.Time)
	e.isCut = line.isCut()
	for value, rest := rawjson.NextValue(changes); len(value) > 0; value, rest = rawjson.NextValue(rest) {
		var c auditChange
		if len(e.changes) == shownChanges || json.Unmarshal(value, &c) != nil {
			e.isCut = true
			break
		}
		e.changes = append(e.changes, c)
	}
	return e
}

func (e auditEntry) operation() string {
	switch {
	case e.Mechanism != "" || e.Listener != "":
		return strings.TrimSpace("Login " + e.Mechanism)
	case e.Operation != "":
		return e.Request + " (" + e.Operation + ")"
	}
	return cmp.Or(e.Request, web.Unknown)
}

// resources returns what the entry is about. Without an authorizer only the changes name it.
func (e auditEntry) resources() string {
	const named = 3
	names := []string{e.Resource}
	for _, p := range e.Allowed {
		names = append(names, p.Resource)
	}
	if e.Listener != "" {
		names = append(names, "LISTENER:"+e.Listener)
	}
	var changed []string
	for _, c := range e.changes {
		changed = append(changed, c.resource())
	}
	if cmp.Or(changed...) != "" {
		names = changed
	}
	names = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool { return name == "" })
	if len(names) > named {
		return strings.Join(names[:named], ", ") + " and more"
	}
	return cmp.Or(strings.Join(names, ", "), web.Unknown)
}

func (e auditEntry) result() (web.Tone, string) {
	switch e.Event {
	case audit.Changed:
		return web.Good, "Changed"
	case audit.LoggedIn:
		return web.Plain, "Logged in"
	case audit.Denied:
		return web.Warning, "Denied"
	case audit.Failed, audit.LoginFailed:
		return web.Bad, "Failed"
	}
	return web.Plain, e.Event
}
