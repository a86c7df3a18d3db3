package groups

import (
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/a-h/templ"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/rawjson"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// jobsPerPartition is small, because each key may cost a fetch.
const jobsPerPartition = 20

func showJobs(r *web.Request, q describedQueue) templ.Component {
	found, err := share.JobFilter{Partition: -1, Limit: jobsPerPartition, Keys: !r.Site.HideRecords}.List(r.Context(), r.Client, q.Group)
	if found == nil {
		found = &share.Jobs{}
	}
	rows, paging := web.List(r, found.Jobs, func(j share.Job) string { return j.Topic + " " + jobKey(j) + " " + j.State + " " + j.Member }, nil)
	return jobsTab(r, found, rows, paging, web.Explained(r, "share jobs", err))
}

func jobKey(j share.Job) string {
	if j.Key == nil {
		return ""
	}
	return rawjson.Readable([]byte(*j.Key), false)
}

func timeLeft(j share.Job) string { return web.Duration(time.Duration(j.LeftMs) * time.Millisecond) }

func offsetOf(j share.Job) string { return strconv.FormatInt(int64(j.Offset), 10) }

// jobMove is the action of gregor share skip or retry.
type jobMove struct{ command, verb string }

var (
	skipJob  = jobMove{"skip", "Skip"}
	retryJob = jobMove{"retry", "Retry"}
)

func (m jobMove) url(group string, j share.Job) string {
	return address("/queue/"+m.command, group, "topic", j.Topic, "partition", web.ID(j.Partition), "offset", offsetOf(j))
}

func (m jobMove) action() web.Action {
	return web.Action{Needs: web.OnGroup(kmsg.ACLOperationRead), Form: m.form, Plan: m.plan}
}

func (m jobMove) form(r *web.Request) (web.View, error) {
	q, err := describeQueue(r)
	if err != nil {
		return web.View{}, err
	}
	return web.View{Title: m.verb + " a job of " + label(q.Group), Parents: q.parents()}, nil
}

func (m jobMove) plan(r *web.Request) (web.Plan, error) {
	name, gone := r.Param("name"), web.NotFound("The queue has no such job. It may be finished.")
	partition, err := strconv.ParseUint(r.Param("partition"), 10, 31)
	if err != nil || r.Param("topic") == "" {
		return web.Plan{}, gone
	}
	found, err := share.JobFilter{Topic: r.Param("topic"), Partition: int32(partition), Limit: math.MaxInt32}.List(r.Context(), r.Client, name)
	if err != nil {
		return web.Plan{}, web.Explained(r, "share jobs", err)
	}
	i := slices.IndexFunc(found.Jobs, func(j share.Job) bool { return offsetOf(j) == r.Param("offset") })
	if i < 0 {
		return web.Plan{}, gone
	}
	j := found.Jobs[i]
	plan := web.Plan{Preview: jobPreview(j), Button: m.verb + " job", Next: address("/queue/jobs", name)}
	if m == skipJob {
		plan.Destroys, plan.IsUndoable = name, true
	}
	return web.Previewed(r, plan, web.Gregor("share "+m.command, name, j.Topic, web.ID(j.Partition), offsetOf(j)), name)
}
