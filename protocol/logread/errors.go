package logread

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/internal/sleep"
)

// Temporary errors of a partition.
var (
	ErrNoAnswer  = errors.New("the leader did not answer for the partition")
	ErrNoRecords = errors.New("the leader delivers no records, although the log does not end here")
	ErrThrottled = errors.New("the leader delivers no records, because a quota is exceeded")
)

type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// Permanent marks an error without a code of Kafka after which another attempt cannot succeed.
func Permanent(err error) error { return permanentError{err} }

// IsTemporary reports whether another ListOffsets or Fetch request may succeed after an error.
func IsTemporary(err error) bool {
	code, ok := errors.AsType[*kerr.Error](err)
	if !ok {
		return !errors.As(err, new(permanentError))
	}
	return code.Retriable && code != kerr.CorruptMessage || code == kerr.FencedLeaderEpoch || code == kerr.OffsetOutOfRange
}

// Retry repeats f while its error is temporary. It returns kerr.OffsetOutOfRange at once, because that needs another offset.
func Retry(ctx context.Context, timeout time.Duration, f func() error) error {
	for end := time.Now().Add(timeout); ; {
		err := f()
		if err == nil || !IsTemporary(err) || errors.Is(err, kerr.OffsetOutOfRange) || time.Now().After(end) {
			return err
		}
		if !sleep.For(ctx, 100*time.Millisecond) {
			return ctx.Err()
		}
	}
}
