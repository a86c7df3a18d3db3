package api

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/groupcoord/sharestate"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// Requests with extensions.JobQueryTag or extensions.JobChangeTag. The permission on the group is that of the request, and has been checked.

// ledShare returns the key and the leader epoch of a share partition that this broker leads.
func ledShare(p *Parts, group, topic string, partition int32) (sharestate.Key, ids.LeaderEpoch, error) {
	part, err := p.Replicas.Get(ids.TopicPartition{Topic: topic, Partition: partition})
	if err != nil {
		return sharestate.Key{}, ids.NoEpoch, err
	}
	epoch := part.Leader().Epoch
	return sharestate.Key{Group: group, TopicID: part.TopicID(), Partition: partition}, epoch, part.CheckLeader(epoch)
}

// waitingReader returns the reader with which an operator finds the scheduled jobs that no fetch has read.
func waitingReader(p *Parts, k sharestate.Key, epoch ids.LeaderEpoch) sharegroup.WaitingReader {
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

// listJobs answers an extensions.JobQuery. It needs DESCRIBE on the topic.
func listJobs(p *Parts, c *conn.Call, r *kmsg.DescribeShareGroupOffsetsRequest) {
	group := r.Groups[0].GroupID
	reply := func(list extensions.JobList, err error) {
		resp := r.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
		resp.Groups = []kmsg.DescribeShareGroupOffsetsResponseGroup{{GroupID: group, ErrorCode: Code(err)}}
		extensions.JobListTag.Set(&resp.UnknownTags, list)
		c.Reply(resp)
	}
	q, ok := extensions.JobQueryTag.Get(&r.UnknownTags)
	if access := p.Authorizer.of(c); !ok {
		reply(extensions.JobList{}, kerr.InvalidRequest)
	} else if !access.topic(opDescribe, q.Topic) {
		reply(extensions.JobList{}, kerr.TopicAuthorizationFailed)
	} else if k, epoch, err := ledShare(p, group, q.Topic, q.Partition); err != nil {
		reply(extensions.JobList{}, err)
	} else {
		p.ShareGroups.Jobs(k, epoch, q.Limit, waitingReader(p, k, epoch), reply)
	}
}

// jobChangeOf returns the change in a request. Its action is empty if it cannot be read.
func jobChangeOf(r *kmsg.AlterShareGroupOffsetsRequest) (change extensions.JobChange, found bool) {
	change, found, _ = extensions.JobChangeTag.Read(&r.UnknownTags)
	return change, found
}

// jobRefusals are the errors whose texts an operator gets.
var jobRefusals = []error{window.ErrFinished, window.ErrNotBegun, window.ErrNotDue, window.ErrInTransaction, window.ErrAnswered, window.ErrCancelled,
	window.ErrFarAhead}

// changeJob skips or retries a record. It needs READ on the topic, like a member that rejects or releases it.
func changeJob(p *Parts, c *conn.Call, r *kmsg.AlterShareGroupOffsetsRequest, change extensions.JobChange) {
	reply := func(err error) {
		resp := r.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
		if slices.ContainsFunc(jobRefusals, func(e error) bool { return errors.Is(err, e) }) {
			resp.ErrorMessage, err = new(err.Error()), kerr.InvalidRecordState
		}
		resp.ErrorCode = Code(err)
		extensions.JobChangedTag.Set(&resp.UnknownTags, struct{}{})
		c.Reply(resp)
	}
	if access := p.Authorizer.of(c); change.Action != extensions.SkipJob && change.Action != extensions.RetryJob {
		reply(kerr.InvalidRequest)
	} else if !access.topic(opRead, change.Topic) {
		reply(kerr.TopicAuthorizationFailed)
	} else if k, epoch, err := ledShare(p, r.GroupID, change.Topic, change.Partition); err != nil {
		reply(err)
	} else {
		p.ShareGroups.ChangeJob(k, epoch, change, waitingReader(p, k, epoch), reply)
	}
}

// auditedJobChange shows the audit log the content of the tagged field.
type auditedJobChange struct {
	*kmsg.AlterShareGroupOffsetsRequest
	Job extensions.JobChange
}
