package extensions

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// The answers of PauseMember and ReportWorkers share one number.
var (
	occupiedTag = Flag(goneTag.number)
	goneTag     = Tag[[]string]{number: 1_000_007}
)

var (
	pauseTag    = Tag[Pause]{number: 1_000_209}
	progressTag = requiring(1_000_210, func(r ProgressReport) bool { return len(r.Progress) > 0 })
	workersTag  = requiring(1_000_211, func(r WorkersReport) bool { return r.Workers != nil })
)

var pauseLayout = func() layout[Pause, bool] {
	l := inTags(pauseTag, Tag[bool]{}).inGroup(func(p Pause) string { return p.Group })
	l.writeAnswer = func(resp kmsg.Response, isOccupied bool) {
		if isOccupied {
			occupiedTag.Set(responseTags(resp))
		}
	}
	l.readAnswer = func(resp kmsg.Response) (bool, bool, error) { return occupiedTag.In(responseTags(resp)), true, nil }
	return l
}()

// ProgressReport is the request of ReportProgress. Progress must not be empty.
type ProgressReport struct {
	From     ids.NodeID `json:"from"`
	Progress []Progress `json:"progress"`
}

var progressLayout = withoutAnswer(progressTag).inGroup(func(r ProgressReport) string { return r.Progress[0].Group })

// WorkersReport is the request of ReportWorkers.
type WorkersReport struct {
	From    ids.NodeID `json:"from"`
	Workers *Workers   `json:"workers"`
}

var workersLayout = inTags(workersTag, goneTag).inGroup(func(r WorkersReport) string { return r.Workers.Group })

// WaitingLetters is the request of ResumeLetters. The group and the partitions are in Kafka's fields of the carrier.
type WaitingLetters = *kmsg.ReadShareGroupStateSummaryRequest

var resumeLettersLayout = func() layout[WaitingLetters, None] {
	l := withoutAnswer(Tag[WaitingLetters]{number: uint32(LetterTag)})
	l.writeRequest = func(req kmsg.Request, q WaitingLetters) {
		*req.(WaitingLetters) = *q
		LetterTag.Set(requestTags(req))
	}
	l.readRequest = func(req kmsg.Request) (WaitingLetters, bool, error) {
		return req.(WaitingLetters), LetterTag.In(requestTags(req)), nil
	}
	return l
}()

// The carriers of ListJobs and ChangeJob name the group, and no topics.
var (
	jobQueryTag  = Tag[JobQuery]{number: 1_000_008}
	jobListTag   = Tag[JobList]{number: jobQueryTag.number}
	jobChangeTag = Tag[GroupJobChange]{number: jobQueryTag.number}
)

var listJobsLayout = func() layout[JobQuery, JobList] {
	l := inTags(jobQueryTag, jobListTag).with(func(req kmsg.Request, q JobQuery) {
		req.(*kmsg.DescribeShareGroupOffsetsRequest).Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{
			{GroupID: q.Group, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{}},
		}
	})
	l.readRequest = func(req kmsg.Request) (q JobQuery, found bool, _ error) {
		if r := req.(*kmsg.DescribeShareGroupOffsetsRequest); len(r.Groups) == 1 {
			q, found, _ = jobQueryTag.Read(&r.UnknownTags) // the handler refuses a query without a topic
			q.Group = r.Groups[0].GroupID
		}
		return q, found, nil
	}
	return l
}()

var changeJobLayout = jobChangeLayout(jobChangeTag, func(q *GroupJobChange) *string { return &q.Group })

// jobChangeLayout returns the layout of a call that changes jobs. Its handler must reject the zero request, which stands
// for a malformed one.
func jobChangeLayout[Q any](tag Tag[Q], groupOf func(*Q) *string) layout[Q, JobChanged] {
	answered := Tag[JobChanged]{number: tag.number}
	return layout[Q, JobChanged]{
		tag: tag.number,
		writeRequest: func(req kmsg.Request, q Q) {
			req.(*kmsg.AlterShareGroupOffsetsRequest).GroupID = *groupOf(&q)
			tag.Set(requestTags(req), q)
		},
		readRequest: func(req kmsg.Request) (Q, bool, error) {
			q, found, _ := tag.Read(requestTags(req))
			*groupOf(&q) = req.(*kmsg.AlterShareGroupOffsetsRequest).GroupID
			return q, found, nil
		},
		writeAnswer: func(resp kmsg.Response, a JobChanged) {
			r := resp.(*kmsg.AlterShareGroupOffsetsResponse)
			r.ErrorCode, r.ErrorMessage = a.ErrorCode, a.ErrorMessage
			answered.Set(&r.UnknownTags, a)
		},
		readAnswer: func(resp kmsg.Response) (JobChanged, bool, error) {
			r := resp.(*kmsg.AlterShareGroupOffsetsResponse)
			a, found, _ := answered.Read(&r.UnknownTags)
			a.ErrorCode, a.ErrorMessage = r.ErrorCode, r.ErrorMessage
			return a, found, errorOf(r, true)
		},
	}
}
