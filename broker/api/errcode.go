package api

import (
	"errors"

	"github.com/gregorbroker/gregor/broker/fetchsession"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/telemetry"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/twmb/franz-go/pkg/kerr"
)

// codes maps the errors of other packages to Kafka's error codes. The function Code uses the first row
// whose error matches according to errors.Is.
var codes = []struct {
	err  error
	code *kerr.Error
}{
	{replica.ErrUnknownPartition, kerr.UnknownTopicOrPartition},
	{replica.ErrUnknownTopicID, kerr.UnknownTopicID},
	{replica.ErrNotLeader, kerr.NotLeaderForPartition},
	{replica.ErrFencedEpoch, kerr.FencedLeaderEpoch},
	{replica.ErrUnknownEpoch, kerr.UnknownLeaderEpoch},
	{replica.ErrNotEnoughReplicas, kerr.NotEnoughReplicas},
	{replica.ErrUnconfirmed, kerr.InvalidTxnState},
	{replica.ErrMayOvertake, kerr.NotEnoughReplicas}, // all clients retry it, and know that nothing was stored
	{replica.ErrOffline, kerr.KafkaStorageError},
	{replica.ErrOffsetNotAvailable, kerr.OffsetNotAvailable},
	{replica.ErrRemoteNotReady, kerr.ReplicaNotAvailable},
	{replica.ErrRemoteFailed, kerr.ReplicaNotAvailable},
	{replica.ErrRemoteTimeout, kerr.RequestTimedOut},
	{replica.ErrMovedToRemote, kerr.OffsetMovedToTieredStorage},
	{replica.ErrStopped, kerr.NotLeaderForPartition},
	{replica.ErrNameTooLong, kerr.InvalidTopicException},
	{logdir.ErrUnknownDir, kerr.LogDirNotFound},
	{logdir.ErrCordoned, kerr.InvalidReplicaAssignment},
	{logdir.ErrOffline, kerr.KafkaStorageError},
	{replica.ErrPolicy, kerr.PolicyViolation},
	{replica.ErrClosedTopic, kerr.PolicyViolation}, // no client repeats or splits the batch, and none loses its producer
	{image.ErrOtherSource, kerr.PolicyViolation},
	{fetchsession.ErrNotFound, kerr.FetchSessionIDNotFound},
	{fetchsession.ErrEpoch, kerr.InvalidFetchSessionEpoch},
	{fetchsession.ErrTopicID, kerr.FetchSessionTopicIDError},
	{sharegroup.ErrSessionNotFound, kerr.ShareSessionNotFound},
	{sharegroup.ErrSessionEpoch, kerr.InvalidShareSessionEpoch},
	{sharegroup.ErrSessionLimit, kerr.ShareSessionLimitReached},
	{window.ErrRecordState, kerr.InvalidRecordState},
	{window.ErrNotDelivered, kerr.InvalidRequest},
	{producers.ErrSequenceUsed, kerr.OutOfOrderSequenceNumber}, // but see errorForClient
	{producers.ErrOutOfOrderSequence, kerr.OutOfOrderSequenceNumber},
	{producers.ErrInvalidEpoch, kerr.InvalidProducerEpoch},
	{producers.ErrInvalidTxnState, kerr.InvalidTxnState},
	{producers.ErrCoordinatorFenced, kerr.TransactionCoordinatorFenced},
	{telemetry.ErrTooEarly, kerr.ThrottlingQuotaExceeded},
	{telemetry.ErrTerminated, kerr.InvalidRequest},
	{telemetry.ErrUnknownSubscription, kerr.UnknownSubscriptionID},
	{telemetry.ErrTooLarge, kerr.TelemetryTooLarge},
	{telemetry.ErrInvalid, kerr.InvalidRecord},
	{batch.ErrDecompress, kerr.UnknownServerError}, // must precede the rows of errors that wrap ErrDecompress
	{partlog.ErrOffsetOutOfRange, kerr.OffsetOutOfRange},
	{partlog.ErrRemote, kerr.OffsetOutOfRange},
	{partlog.ErrMessageTooLarge, kerr.MessageTooLarge},
	{partlog.ErrSegmentTooSmall, kerr.RecordListTooLarge},
	{partlog.ErrInvalidTimestamp, kerr.InvalidTimestamp},
	{partlog.ErrInvalidRecord, kerr.InvalidRecord},
	{partlog.ErrUnsupportedFormat, kerr.UnsupportedForMessageFormat},
	{partlog.ErrUnsupportedCodec, kerr.UnsupportedCompressionType},
	{partlog.ErrCorrupt, kerr.CorruptMessage},
	{partlog.ErrMissing, kerr.CorruptMessage},
	{partlog.ErrFailed, kerr.KafkaStorageError},
	{partlog.ErrDiskFull, kerr.KafkaStorageError},
	{partlog.ErrFileUnavailable, kerr.KafkaStorageError},
	{partlog.ErrFolderRefused, kerr.KafkaStorageError},
	{partlog.ErrClosed, kerr.NotLeaderForPartition},
	{partlog.ErrChanged, kerr.NotLeaderForPartition},
}

// Code returns Kafka's error code for err: 0 for nil, UNKNOWN_SERVER_ERROR for an error
// that is not in the table.
func Code(err error) int16 {
	if err == nil {
		return 0
	}
	for i := range codes {
		if errors.Is(err, codes[i].err) {
			return codes[i].code.Code
		}
	}
	var k *kerr.Error
	if errors.As(err, &k) {
		return k.Code
	}
	return kerr.UnknownServerError.Code
}

// withMessage is a Kafka error with a specific message for the client.
type withMessage struct {
	code *kerr.Error
	text string
}

func (e withMessage) Error() string { return e.code.Message + ": " + e.text }
func (e withMessage) Unwrap() error { return e.code }
