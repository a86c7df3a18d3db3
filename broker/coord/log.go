package coord

import (
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/twmb/franz-go/pkg/kerr"
)

// log implements groupcoord.Log for the partitions of one internal topic.
type log struct {
	replicas *replica.Manager
	topic    string
}

func (l *log) tp(partition int32) ids.TopicPartition {
	return ids.TopicPartition{Topic: l.topic, Partition: partition}
}

// Append implements groupcoord.Log. Like acks=all, it requires min.insync.replicas in-sync replicas.
// Unlike acks=all, it returns as soon as the batch is in the local log.
func (l *log) Append(partition int32, epoch ids.LeaderEpoch, batch []byte) (ids.Offset, error) {
	return l.append(partition, batch, replica.AppendOptions{Acks: -1, Origin: partlog.Coordinator, Epoch: epoch})
}

// AppendMarker implements groupcoord.Log.
func (l *log) AppendMarker(partition int32, epoch ids.LeaderEpoch, batch []byte, m *runtime.Marker) (ids.Offset, error) {
	return l.append(partition, batch, markerOptions(m, epoch))
}

func (l *log) append(partition int32, batch []byte, o replica.AppendOptions) (ids.Offset, error) {
	p, err := l.replicas.Get(l.tp(partition))
	if err != nil {
		return 0, kafkaError(err)
	}
	info, err := p.AppendLocal(batch, o)
	if err != nil {
		return 0, kafkaError(err)
	}
	return info.LastOffset + 1, nil
}

// Read implements groupcoord.Log.
func (l *log) Read(partition int32, from ids.Offset, maxBytes int) ([]byte, error) {
	start, _, _, err := l.replicas.Offsets(l.tp(partition))
	if err != nil {
		return nil, kafkaError(err)
	}
	res, err := l.replicas.Read(l.tp(partition), replica.ReadOptions{
		From: max(from, start), MaxBytes: maxBytes, Isolation: replica.LogEnd, MinOneBatch: true, Verify: true,
		CurrentEpoch: ids.NoEpoch, LastFetchedEpoch: ids.NoEpoch, Remote: true, // dead letters may be copied from remote storage
	})
	if res.Pending {
		err = replica.ErrRemoteNotReady
	}
	if err != nil {
		return nil, kafkaError(err)
	}
	defer res.Slice.Release()
	if res.Slice.Len == 0 {
		return nil, nil
	}
	buf := make([]byte, res.Slice.Len)
	if n, err := res.Slice.ReadAt(buf, 0); n < len(buf) {
		if err == nil {
			err = io.ErrUnexpectedEOF
		}
		return nil, fmt.Errorf("read %v from offset %d: %w: %w", l.tp(partition), from, kerr.KafkaStorageError, err)
	}
	return upgraded(buf)
}

// Bounds implements groupcoord.Log.
func (l *log) Bounds(partition int32) (end, highWatermark ids.Offset, err error) {
	_, hw, end, err := l.replicas.Offsets(l.tp(partition))
	return end, hw, kafkaError(err)
}

// MaxBatchBytes implements groupcoord.Log. For a partition that does not exist, it returns the largest
// possible value, because Append returns an error for this partition anyway.
func (l *log) MaxBatchBytes(partition int32) int {
	p, err := l.replicas.Get(l.tp(partition))
	if err != nil {
		return math.MaxInt32
	}
	return int(p.MaxBatchBytes())
}

// kafkaError wraps an error of the log with the Kafka error that groupcoord can handle.
func kafkaError(err error) error {
	var code *kerr.Error
	switch {
	case err == nil:
		return nil
	case errors.Is(err, replica.ErrNotEnoughReplicas):
		code = kerr.NotEnoughReplicas
	case errors.Is(err, partlog.ErrMessageTooLarge):
		code = kerr.MessageTooLarge
	case errors.Is(err, partlog.ErrSegmentTooSmall):
		code = kerr.RecordListTooLarge
	case errors.Is(err, producers.ErrInvalidEpoch):
		code = kerr.InvalidProducerEpoch
	case errors.Is(err, producers.ErrInvalidTxnState):
		code = kerr.InvalidTxnState
	case errors.Is(err, producers.ErrCoordinatorFenced):
		code = kerr.TransactionCoordinatorFenced
	case errors.Is(err, replica.ErrNotLeader), errors.Is(err, replica.ErrUnknownPartition), errors.Is(err, replica.ErrStopped):
		code = kerr.NotLeaderForPartition
	default:
		code = kerr.KafkaStorageError
	}
	return fmt.Errorf("%w: %w", code, err)
}

// upgraded returns the batches of buf in format 2. Kafka before 0.11 has written messages of older formats.
func upgraded(buf []byte) (out []byte, err error) {
	var u batch.Upgrader
	for rest := buf; len(rest) > 0; {
		if out == nil && batch.IsLegacy(rest) {
			out = append([]byte{}, buf[:len(buf)-len(rest)]...)
		}
		var v batch.View
		if v, rest, err = u.Next(rest); err != nil {
			return nil, kafkaError(err)
		}
		if out != nil {
			out = append(out, v...)
		}
	}
	if out == nil {
		return buf, nil
	}
	return out, nil
}
