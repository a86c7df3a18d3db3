// Package admin and its subpackages have the operations on a cluster. They use only Kafka's protocol, read no flags, and
// print nothing. The commands (package cli), Kafka's scripts and the console are three faces of them.
//
// This package has what the subjects share: errors, metadata, offsets, leaders, coordinators and log directories.
// Package dial connects. Each other subpackage is one subject, and has the name of its command.
//
// An operation that concerns several things returns the results that it has together with the errors of the others.
package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/human"
)

// ErrNoAnswer means that a response lacks something that the request has named.
var ErrNoAnswer = errors.New("the broker's response omits it")

// PartitionError returns an error that names the partition, or nil if err is nil.
func PartitionError(tp ids.TopicPartition, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s-%d: %w", human.Text(tp.Topic), tp.Partition, err)
}

// Error is an error that a broker has returned: its error code and its message.
type Error struct {
	Err     error // the error for Kafka's error code
	Message string
}

func (e *Error) Error() string {
	if text := e.Err.Error(); strings.HasSuffix(text, e.Message) { // brokers often send the description of the code
		return text
	}
	if e.Err == kerr.InvalidRequest { // its description blames the client library, also for a mistyped value
		return kerr.InvalidRequest.Message + ": " + e.Message
	}
	return fmt.Sprintf("%v %s", e.Err, e.Message)
}

// Unwrap returns the error for Kafka's error code.
func (e *Error) Unwrap() error { return e.Err }

// NewError returns the error of a response; nil if the code is 0.
func NewError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err == nil || message == nil || *message == "" {
		return err
	}
	return &Error{err, *message}
}

// WithoutMessage returns the error of the code alone, for a caller that names the subject itself.
func WithoutMessage(err error) error {
	if e, ok := err.(*Error); ok {
		return e.Err
	}
	return err
}

type partialError struct{ error }

func (e partialError) Unwrap() error { return e.error }

// Partial marks an error that comes with a result that is worth printing, such as a topic of which one partition
// has failed. It returns nil for nil.
func Partial(err error) error {
	if err == nil {
		return nil
	}
	return partialError{err}
}

// IsPartial reports whether Partial has marked an error.
func IsPartial(err error) bool { return errors.As(err, new(partialError)) }

// Only returns the group of a response to a request that names one group.
func Only[T any](groups []T) (*T, error) {
	if len(groups) != 1 {
		return nil, fmt.Errorf("the response has %d groups instead of one", len(groups))
	}
	return &groups[0], nil
}

// Pause waits, and returns the cause if ctx ends first.
func Pause(ctx context.Context, d time.Duration) error {
	sleep.For(ctx, d)
	return context.Cause(ctx)
}
