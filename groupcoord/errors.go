package groupcoord

import (
	"errors"

	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func code(err error) int16 { return Code(err) }

// Code returns the error code for a failed operation. Group clients know few errors. Errors of the log
// are therefore replaced by errors after which clients retry or look up the coordinator again. A Log
// must return errors of the type *kerr.Error.
func Code(err error) int16 {
	var k *kerr.Error
	switch {
	case err == nil:
		return 0
	case errors.Is(err, runtime.ErrNotCoordinator):
		return kerr.NotCoordinator.Code
	case errors.Is(err, runtime.ErrLoading), errors.Is(err, fair.ErrFull):
		return kerr.CoordinatorLoadInProgress.Code
	case errors.Is(err, runtime.ErrCommitTimeout):
		return kerr.CoordinatorNotAvailable.Code
	case !errors.As(err, &k):
		return kerr.UnknownServerError.Code
	}
	switch k.Code {
	case kerr.UnknownTopicOrPartition.Code, kerr.NotEnoughReplicas.Code, kerr.RequestTimedOut.Code:
		return kerr.CoordinatorNotAvailable.Code
	case kerr.NotLeaderForPartition.Code, kerr.KafkaStorageError.Code, kerr.FencedLeaderEpoch.Code, kerr.UnknownLeaderEpoch.Code:
		return kerr.NotCoordinator.Code
	case kerr.MessageTooLarge.Code, kerr.RecordListTooLarge.Code, kerr.InvalidFetchSize.Code:
		return kerr.UnknownServerError.Code
	default:
		return k.Code
	}
}

// fetchCode returns the error code for a failed OffsetFetch. Consumers before 3.9 do not retry on
// COORDINATOR_NOT_AVAILABLE. They need NOT_COORDINATOR, after which they look up the coordinator.
func fetchCode(err error) int16 {
	if c := code(err); c != kerr.CoordinatorNotAvailable.Code {
		return c
	}
	return kerr.NotCoordinator.Code
}

// codeOf returns the code of err, 0 for nil.
func codeOf(err *kerr.Error) int16 {
	if err == nil {
		return 0
	}
	return err.Code
}

func isUnknown(err error) bool { return errors.Is(err, records.ErrUnknown) }

func joinFailed(memberID string, code int16) *kmsg.JoinGroupResponse {
	r := kmsg.NewPtrJoinGroupResponse()
	r.MemberID, r.Generation, r.ErrorCode = memberID, -1, code
	return r
}

func syncFailed(code int16) *kmsg.SyncGroupResponse {
	r := kmsg.NewPtrSyncGroupResponse()
	r.ErrorCode, r.MemberAssignment = code, []byte{}
	return r
}
