package coord

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// shareRequest is a kind of request for share states.
type shareRequest uint8

const (
	initializeShare shareRequest = iota
	readShare
	writeShare
	deleteShare
	readShareSummary
)

// sendTo calls the method of p that corresponds to the operation.
func (o *shareOperation) sendTo(p deliverystate.Persister, done func(deliverystate.State, *kerr.Error)) {
	noState := func(err *kerr.Error) { done(deliverystate.State{}, err) }
	switch o.kind {
	case initializeShare:
		p.Initialize(o.key, o.state, noState)
	case readShare:
		p.Load(o.key, o.state.LeaderEpoch, o.state.Epochs, done)
	case writeShare:
		p.Write(o.key, o.state, noState)
	case deleteShare:
		p.Delete(o.key, noState)
	case readShareSummary:
		p.ReadSummary(o.key, o.state.LeaderEpoch, done)
	}
}

// encode returns one request for operations of this kind on one group.
func (k shareRequest) encode(group string, list []*shareOperation) kmsg.Request {
	switch k {
	case initializeShare:
		return encodeInitialize(group, list)
	case readShare:
		return encodeRead(group, list)
	case writeShare:
		return encodeWrite(group, list)
	case deleteShare:
		return encodeDelete(group, list)
	}
	return encodeReadSummary(group, list)
}

func encodeInitialize(group string, list []*shareOperation) kmsg.Request {
	req := kmsg.NewPtrInitializeShareGroupStateRequest()
	req.GroupID = group
	for _, o := range list {
		p := kmsg.NewInitializeShareGroupStateRequestTopicPartition()
		p.Partition, p.StateEpoch, p.StartOffset = o.key.Partition, o.state.StateEpoch, int64(o.state.StartOffset)
		deliverystate.SetInitialState(&p.UnknownTags, o.state)
		req.Topics = append(req.Topics, kmsg.InitializeShareGroupStateRequestTopic{TopicID: o.key.TopicID, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{p}})
	}
	return req
}

func encodeRead(group string, list []*shareOperation) kmsg.Request {
	req := kmsg.NewPtrReadShareGroupStateRequest()
	req.GroupID = group
	for _, o := range list {
		p := kmsg.NewReadShareGroupStateRequestTopicPartition()
		p.Partition, p.LeaderEpoch = o.key.Partition, int32(o.state.LeaderEpoch)
		if len(o.state.Epochs) > 0 {
			deliverystate.EpochsTag.Set(&p.UnknownTags, o.state.Epochs)
		}
		req.Topics = append(req.Topics, kmsg.ReadShareGroupStateRequestTopic{TopicID: o.key.TopicID, Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{p}})
	}
	return req
}

func encodeWrite(group string, list []*shareOperation) kmsg.Request {
	req := kmsg.NewPtrWriteShareGroupStateRequest()
	req.Version, req.GroupID = 1, group
	for _, o := range list {
		p := kmsg.NewWriteShareGroupStateRequestTopicPartition()
		p.Partition, p.StateEpoch, p.LeaderEpoch = o.key.Partition, o.state.StateEpoch, int32(o.state.LeaderEpoch)
		p.StartOffset, p.DeliveryCompleteCount = int64(o.state.StartOffset), o.state.DeliveryCompleteCount
		if o.state.Checkpoint != (deliverystate.Checkpoint{}) {
			deliverystate.CheckpointTag.Set(&p.UnknownTags, o.state.Checkpoint)
		}
		if !o.state.Failures.IsZero() {
			failures.Tag.Set(&p.UnknownTags, o.state.Failures)
		}
		if o.state.Replaces {
			extensions.ReplacesTag.Set(&p.UnknownTags)
		}
		for _, b := range o.state.Batches {
			p.StateBatches = append(p.StateBatches, kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{
				FirstOffset: int64(b.First), LastOffset: int64(b.Last), DeliveryState: int8(b.DeliveryState), DeliveryCount: b.DeliveryCount})
		}
		req.Topics = append(req.Topics, kmsg.WriteShareGroupStateRequestTopic{TopicID: o.key.TopicID, Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{p}})
	}
	return req
}

func encodeDelete(group string, list []*shareOperation) kmsg.Request {
	req := kmsg.NewPtrDeleteShareGroupStateRequest()
	req.GroupID = group
	for _, o := range list {
		p := kmsg.NewDeleteShareGroupStateRequestTopicPartition()
		p.Partition = o.key.Partition
		req.Topics = append(req.Topics, kmsg.DeleteShareGroupStateRequestTopic{TopicID: o.key.TopicID, Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{p}})
	}
	return req
}

const readSummaryVersion = 1

func encodeReadSummary(group string, list []*shareOperation) *kmsg.ReadShareGroupStateSummaryRequest {
	req := kmsg.NewPtrReadShareGroupStateSummaryRequest()
	req.Version, req.GroupID = readSummaryVersion, group
	for _, o := range list {
		p := kmsg.NewReadShareGroupStateSummaryRequestTopicPartition()
		p.Partition, p.LeaderEpoch = o.key.Partition, int32(o.state.LeaderEpoch)
		deliverystate.EpochsTag.Ask(&p.UnknownTags)
		req.Topics = append(req.Topics, kmsg.ReadShareGroupStateSummaryRequestTopic{TopicID: o.key.TopicID, Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{p}})
	}
	return req
}

// shareResult is the result of a request for one partition.
type shareResult struct {
	state deliverystate.State
	err   *kerr.Error
}

// decodeShare returns the results of a response by partition.
func decodeShare(r kmsg.Response) map[ids.TopicIDPartition]shareResult {
	out := map[ids.TopicIDPartition]shareResult{}
	add := func(topic ids.TopicID, partition int32, code int16, message *string, s deliverystate.State) {
		out[ids.TopicIDPartition{Topic: topic, Partition: partition}] = shareResult{s, shareError(code, message)}
	}
	switch r := r.(type) {
	case *kmsg.InitializeShareGroupStateResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, deliverystate.State{})
			}
		}
	case *kmsg.ReadShareGroupStateResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				checkpoint, _ := deliverystate.CheckpointTag.Get(&p.UnknownTags)
				s := deliverystate.State{StateEpoch: p.StateEpoch, StartOffset: ids.Offset(p.StartOffset), Checkpoint: checkpoint}
				s.Failures, _ = failures.Tag.Get(&p.UnknownTags)
				for _, b := range p.StateBatches {
					s.Batches = append(s.Batches, deliverystate.Batch{First: ids.Offset(b.FirstOffset), Last: ids.Offset(b.LastOffset),
						DeliveryState: deliverystate.DeliveryState(b.DeliveryState), DeliveryCount: b.DeliveryCount})
				}
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, s)
			}
		}
	case *kmsg.WriteShareGroupStateResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, deliverystate.State{})
			}
		}
	case *kmsg.DeleteShareGroupStateResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, deliverystate.State{})
			}
		}
	case *kmsg.ReadShareGroupStateSummaryResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				epochs, _ := deliverystate.EpochsTag.Get(&p.UnknownTags)
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, deliverystate.State{StateEpoch: p.StateEpoch, LeaderEpoch: ids.LeaderEpoch(p.LeaderEpoch),
					StartOffset: ids.Offset(p.StartOffset), DeliveryCompleteCount: p.DeliveryCompleteCount, Epochs: epochs})
			}
		}
	}
	return out
}

// shareError returns the error of a response with its message, nil for code 0.
func shareError(code int16, message *string) *kerr.Error {
	if code == 0 {
		return nil
	}
	e := *kerr.UnknownServerError
	if known := kerr.TypedErrorForCode(code); known != nil {
		e = *known
	}
	if message != nil && *message != "" {
		e.Description = *message
	}
	return &e
}
