package api

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

type (
	listJobsCall  = Incoming[extensions.JobQuery, extensions.JobList]
	changeJobCall = Incoming[extensions.GroupJobChange, extensions.JobChanged]
)

// serveJobCalls registers the calls with which operators list, skip and retry jobs. A client without the permission on
// the group gets Kafka's refusal of the carrier. Any other error is part of an answer.
func serveJobCalls(p *Parts) {
	ServeWith(p.Calls, extensions.ListJobs, CallHandler[extensions.JobQuery, extensions.JobList]{
		Handle: func(in listJobsCall) { listJobs(p, in) },
		Refuse: func(in listJobsCall, err *kerr.Error) { answerJobList(in, extensions.JobList{}, err) },
	})
	ServeWith(p.Calls, extensions.ChangeJob, CallHandler[extensions.GroupJobChange, extensions.JobChanged]{
		Handle: func(in changeJobCall) { changeJob(p, in) },
		Refuse: func(in changeJobCall, err *kerr.Error) { answerJobChange(in, err) },
		AuditAs: func(in changeJobCall) kmsg.Request {
			return auditedJobChange{in.carrier.(*kmsg.AlterShareGroupOffsetsRequest), in.Asked.JobChange}
		},
	})
}

// ledShare returns the key and the leader epoch of a share partition that this broker leads.
func ledShare(p *Parts, group, topic string, partition int32) (deliverystate.Key, ids.LeaderEpoch, error) {
	part, err := p.Replicas.Get(ids.TopicPartition{Topic: topic, Partition: partition})
	if err != nil {
		return deliverystate.Key{}, ids.NoEpoch, err
	}
	epoch := part.Leader().Epoch
	return deliverystate.Key{Group: group, TopicID: part.TopicID(), Partition: partition}, epoch, part.May(authority.Lead, epoch)
}

// waitingReader returns the reader with which an operator finds the scheduled jobs that no fetch has read.
func waitingReader(p *Parts, k deliverystate.Key, epoch ids.LeaderEpoch) sharegroup.WaitingReader {
	return func(from, to ids.Offset) (records []window.Waiting, next ids.Offset, err error) {
		log := sharePart{options: replica.ReadOptions{CurrentEpoch: epoch, LastFetchedEpoch: ids.NoEpoch, Remote: true}}
		defer log.releaseKeys()
		if log.replica, err = p.Replicas.GetByID(k.TopicID, k.Partition); err != nil {
			return nil, from, err
		}
		settings, now := p.ShareGroups.Settings(k.Group), p.ShareGroups.Now().UnixMilli()
		if settings.ReadCommitted {
			log.options.Isolation = replica.Committed
		}
		part, err := log.readEach(from, to, func(b *keyBuffers, _ ids.Offset) {
			t := window.HeaderTime(&b.record)
			if due := settings.Schedule.DueWith(&b.record, t); due > now {
				records = append(records, window.Waiting{Time: t, WaitMs: due - now})
				b.times = append(b.times, t) // limits the records of one read
			}
		})
		if err == nil && log.res.Pending {
			err = kerr.OffsetNotAvailable // the download from tiered storage has begun
		}
		return records, max(part.End, part.LogStart), err
	}
}

func listJobs(p *Parts, in listJobsCall) {
	q := in.Asked
	answer := func(list extensions.JobList, err error) { answerJobList(in, list, err) }
	k, epoch, err := ledShare(p, q.Group, q.Topic, q.Partition)
	switch {
	case q.Topic == "":
		answer(extensions.JobList{}, kerr.InvalidRequest)
	case err != nil:
		answer(extensions.JobList{}, err)
	default:
		p.ShareGroups.Jobs(k, epoch, q.Limit, waitingReader(p, k, epoch), answer)
	}
}

func answerJobList(in listJobsCall, list extensions.JobList, err error) {
	resp := in.carrier.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
	resp.Groups = []kmsg.DescribeShareGroupOffsetsResponseGroup{{GroupID: in.Asked.Group, ErrorCode: Code(err)}}
	if !errors.Is(err, kerr.GroupAuthorizationFailed) {
		in.of.WriteAnswer(resp, list)
	}
	in.Reply(resp)
}

// jobRefusals are the errors whose texts an operator gets.
var jobRefusals = []error{window.ErrFinished, window.ErrNotBegun, window.ErrNotDue, window.ErrInTransaction, window.ErrAnswered, window.ErrCancelled,
	window.ErrFarAhead}

func changeJob(p *Parts, in changeJobCall) {
	change := in.Asked.JobChange
	answer := func(err error) { answerJobChange(in, err) }
	k, epoch, err := ledShare(p, in.Asked.Group, change.Topic, change.Partition)
	switch {
	case change.Action != extensions.SkipJob && change.Action != extensions.RetryJob && change.Action != extensions.RetryAllJobs:
		answer(kerr.InvalidRequest)
	case err != nil:
		answer(err)
	case change.Action == extensions.RetryAllJobs:
		p.ShareGroups.RetryAll(k, epoch, func(retried extensions.DelayedJobs, err error) {
			in.Answer(extensions.JobChanged{ErrorCode: Code(err), Retried: retried})
		})
	default:
		p.ShareGroups.ChangeJob(k, epoch, change, waitingReader(p, k, epoch), answer)
	}
}

func answerJobChange(in changeJobCall, err error) {
	switch {
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		in.Reply(refused(in.carrier, kerr.GroupAuthorizationFailed))
	case slices.ContainsFunc(jobRefusals, func(e error) bool { return errors.Is(err, e) }):
		in.Answer(extensions.JobChanged{ErrorCode: kerr.InvalidRecordState.Code, ErrorMessage: new(err.Error())})
	default:
		in.Answer(extensions.JobChanged{ErrorCode: Code(err)})
	}
}

// auditedJobChange shows the audit log the content of the call.
type auditedJobChange struct {
	*kmsg.AlterShareGroupOffsetsRequest
	Job extensions.JobChange
}
