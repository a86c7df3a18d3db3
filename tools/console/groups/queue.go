package groups

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/a-h/templ"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// queueTopics returns the topics that a queue reads, sorted.
func queueTopics(q *share.Report) (names []string) {
	for _, p := range q.Partitions {
		names = append(names, p.Topic)
	}
	return slices.Compact(names)
}

// addQueueLags sets the members of queues, and their backlog in one topic or in all for "". It returns the reports by name.
func addQueueLags(rows []*row, reports []*share.Report, topic string) map[string]*share.Report {
	byName := map[string]*share.Report{}
	for _, q := range reports {
		byName[q.Group] = q
	}
	for _, g := range rows {
		if q := byName[g.Group]; q != nil {
			g.members, g.lag = len(q.Members), queueLag(q, topic)
			g.isPaused = q.IsPaused
		}
	}
	return byName
}

// sumOf adds a statistic of the partition leaders. They have none for a partition that no member reads. It returns -1
// if none has one, or if a leader may not have answered.
func sumOf(q *share.Report, of func(share.Partition) int64) int64 {
	sum := int64(-1)
	if q == nil {
		return sum
	}
	for _, p := range q.Partitions {
		if p.Acquired >= 0 {
			sum = max(sum, 0) + of(p)
		} else if q.Lag < 0 {
			return -1
		}
	}
	return sum
}

// locked counts the records that a member or its open transaction holds.
func locked(p share.Partition) int64 { return max(p.Acquired+p.Claimed, -1) }

func delayed(p share.Partition) int64 { return p.Delayed }

// scheduledJobs adds the jobs that are not due, which are also known without members. It returns -1 if no partition has a
// count, or if a leader may not have answered.
func scheduledJobs(q *share.Report) int64 {
	sum := int64(-1)
	if q == nil || q.Lag < 0 {
		return sum
	}
	for _, p := range q.Partitions {
		if p.Scheduled >= 0 {
			sum = max(sum, 0) + p.Scheduled
		}
	}
	return sum
}

func listQueues(r *web.Request) (web.View, error) {
	_, all, unlisted := listAll(r)
	var reports []*share.Report
	var undescribed error
	if sortsByLag(r) {
		reports, undescribed = share.DescribeAll(r.Context(), r.Client, namesOf(all))
		addQueueLags(all, reports, "")
	}
	rows, paging := web.List(r, all, func(q *row) string { return q.Group + " " + stateText(q.State) }, rowOrders)
	if !sortsByLag(r) {
		reports, undescribed = share.DescribeAll(r.Context(), r.Client, namesOf(rows))
	}
	byName := addQueueLags(rows, reports, "")
	measure(r, lagsOf(rows)...)
	letters, uncounted := countLetters(r, namesOf(rows)...)
	err := errors.Join(web.Explained(r, "share list", errors.Join(unlisted, undescribed)), uncounted)
	return web.View{Title: "Queues", Body: queueList(r, rows, paging, byName, letters, err)}, nil
}

// describedQueue is a queue with the errors of its partitions.
type describedQueue struct {
	*share.Report
	problem error
}

// describeQueue describes the queue that the address names.
func describeQueue(r *web.Request) (describedQueue, error) {
	if err := checkCoordinator(r); err != nil {
		return describedQueue{}, err
	}
	name := r.Param("name")
	report, err := share.Describe(r.Context(), r.Client, name)
	switch {
	case report != nil:
		return describedQueue{report, web.Explained(r, "share describe", err)}, nil
	case errors.Is(err, kerr.GroupIDNotFound):
		return describedQueue{}, web.NotFound("There is no queue %s.", label(name))
	}
	return describedQueue{}, web.Explained(r, "share describe", err)
}

// queuePage returns a page that shows one tab of a queue.
func queuePage(tab func(*web.Request, describedQueue) templ.Component) func(*web.Request) (web.View, error) {
	return func(r *web.Request) (web.View, error) {
		q, err := describeQueue(r)
		if err != nil {
			return web.View{}, err
		}
		tabs := []web.Link{{Text: "Backlog", URL: address("/queue", q.Group)}, {Text: "Jobs", URL: address("/queue/jobs", q.Group)},
			{Text: "Members", URL: address("/queue/members", q.Group)},
			{Text: "Settings", URL: address("/queue/settings", q.Group)}}
		return web.View{Title: label(q.Group), Parents: []web.Link{web.Queues}, Body: templ.Join(web.Tabs(r, tabs), tab(r, q))}, nil
	}
}

func (q describedQueue) parents() []web.Link {
	return []web.Link{web.Queues, {Text: label(q.Group), URL: address("/queue", q.Group)}}
}

func showBacklog(r *web.Request, q describedQueue) templ.Component {
	l := queueLag(q.Report, "")
	measure(r, l)
	letters, err := countLetters(r, q.Group)
	q.problem = errors.Join(q.problem, err)
	ageOf := l.AgeInQueue
	rows, paging := web.List(r, q.Partitions, nil, web.Orders[share.Partition]{
		"topic":   func(a, b share.Partition) int { return cmp.Compare(a.Topic, b.Topic) },
		"lag":     func(a, b share.Partition) int { return cmp.Compare(a.Lag, b.Lag) },
		"age":     func(a, b share.Partition) int { return cmp.Compare(ageOf(a).Duration, ageOf(b).Duration) },
		"locked":  func(a, b share.Partition) int { return cmp.Compare(locked(a), locked(b)) },
		"delayed": func(a, b share.Partition) int { return cmp.Compare(a.Delayed, b.Delayed) },
	})
	return backlogTab(r, q, l, letters[q.Group], queuePartitionTable(r, q, rows, paging, ageOf))
}

// lockNote names the oldest lock, or says why locks are not known.
func (q describedQueue) lockNote() string {
	oldest := int64(0)
	for _, p := range q.Partitions {
		oldest = max(oldest, p.OldestLockMs)
	}
	switch {
	case sumOf(q.Report, locked) < 0:
		return "Only from gregor, while members read"
	case oldest > 0:
		return "The oldest for " + web.Duration(time.Duration(oldest)*time.Millisecond)
	}
	return "Held by members"
}

// unwrittenLetters returns the number of dead letters whose topic refuses them, and one of the errors.
func (q describedQueue) unwrittenLetters() (n int64, cause string) {
	for _, p := range q.Partitions {
		if p.LetterError != "" {
			n, cause = n+p.WaitingLetters, p.LetterError
		}
	}
	return n, cause
}

func showQueueMembers(r *web.Request, q describedQueue) templ.Component {
	rows, paging := web.List(r, q.Members, func(m share.Member) string { return m.Client + " " + m.ID + " " + m.Host }, nil)
	return queueMembersTab(r, q, rows, paging)
}

func showSettings(r *web.Request, q describedQueue) templ.Component {
	entries, err := settingsOf(r, q.Group, true)
	return settingsTab(r, q, entries, err)
}

// settingsOf returns the settings that were set for a queue, or all that apply to it.
func settingsOf(r *web.Request, name string, all bool) ([]config.Entry, error) {
	entries, err := config.Describe(r.Context(), r.Client, config.Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: name}, all)
	return slices.DeleteFunc(entries, func(e config.Entry) bool { return !share.IsSetting(e.Key) }), web.Explained(r, "config show", err)
}

func valueOf(e config.Entry) string {
	if e.Value == nil {
		return ""
	}
	return *e.Value
}

// settingNames has the words of the guide for the main keys.
var settingNames = map[string]string{
	prop.GregorShareOrder.Name(): "Order", prop.GregorShareTransactionsEnable.Name(): "Exactly once",
	prop.GregorShareRetryBackoffMs.Name(): "Delay before a retry", prop.GregorShareRetryBackoffMaxMs.Name(): "Longest delay",
	prop.GregorShareJobTimeoutMs.Name():   "Job timeout",
	prop.ShareRecordLockDurationMs.Name(): "Lock duration", prop.ShareDeliveryCountLimit.Name(): "Delivery limit",
	prop.ShareIsolationLevel.Name(): "Isolation", letterTopicKey: "Dead-letter topic",
	prop.ErrorsDeadletterqueueCopyRecordEnable.Name(): "Copy records into dead letters", prop.GregorShareMaxAgeMs.Name(): "Maximum age",
	prop.GregorShareOrderMaxRecords.Name(): "Records per key and fetch", prop.GregorShareOrderBlockEnable.Name(): "Block a key at the delivery limit",
	prop.GregorShareDeliveryDelayMs.Name(): "Delay before the first delivery", prop.GregorShareDeliverAtEnable.Name(): "Scheduled by a header",
	share.PausedKey: "Paused",
}
