package consume

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

const (
	maxShareRecords = 500 // in one fetch
	// shareCheckInterval is the time without records after which a member asks whether any are available.
	shareCheckInterval = 500 * time.Millisecond
	shareAckTimeout    = 30 * time.Second
	// busyTimeout is the time for which a member waits for records that other members may have.
	busyTimeout = 5 * time.Second
)

// shareReader prints records as a member of a share group, and accepts them afterwards.
type shareReader struct {
	*flags
	topics []string
	print  *printer
	left   int64 // records to print; negative for all
}

// run returns nil after a signal, because every record is then either printed and accepted, or available again.
func (s *shareReader) run(ctx context.Context) error {
	signal.Ignore(syscall.SIGPIPE) // a member that dies at a closed pipe keeps its partitions until its session ends
	size := int64(maxShareRecords)
	if s.left > 0 {
		size = min(size, s.left)
	}
	// A record that is fetched and released has lost one of its deliveries, so no fetch may ask for more than
	// s.left records. The client's size of a fetch is fixed, so a smaller size needs a new member.
	for ; s.left != 0; size = (s.left + 1) / 2 {
		err := s.join(ctx, size)
		switch {
		case errors.Is(err, errEnough), ctx.Err() != nil && errors.Is(err, context.Canceled):
			return nil
		case err != nil:
			return s.Error(fmt.Errorf("share group %s: %w", human.Text(s.share), err))
		}
	}
	return nil
}

// join reads as one member while at least `size` records are wanted. It returns errEnough if no record is available.
func (s *shareReader) join(ctx context.Context, size int64) error {
	var refused atomic.Pointer[error]
	cl, err := s.Open(kgo.ShareGroup(s.share), kgo.ConsumeTopics(s.topics...), kgo.ShareMaxRecords(int32(size)), kgo.ShareMaxRecordsStrict(), OneFetchPerPoll(),
		kgo.FetchMaxWait(100*time.Millisecond), kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if err := results.Error(); err != nil {
				refused.Store(&err)
			}
		}))
	if err != nil {
		return err
	}
	defer cl.Close() // releases the records that are not accepted
	defer cli.WatchLeaders(ctx, cl, s.topics, nil)()
	for s.left < 0 || s.left >= size {
		records, err := s.poll(ctx, cl)
		printed := 0
		if err == nil {
			printed, err = s.print.printConsumed(ctx, records)
		}
		s.left -= int64(printed)
		for _, r := range records[:printed] {
			r.Ack(kgo.AckAccept)
		}
		if cl.MarkAcks(kgo.AckRelease); printed == 0 { // it marks the records that have no status yet
			return err
		}
		printErr := err
		limited, cancel := context.WithTimeout(context.Background(), shareAckTimeout)
		err = cl.FlushAcks(limited)
		if cancel(); refused.Load() != nil {
			err = *refused.Load()
		}
		if err != nil {
			return fmt.Errorf("printed records were not accepted, and will be delivered again: %w", err)
		}
		if printErr != nil {
			return printErr
		}
	}
	return nil
}

// poll waits for records. Without --follow it returns errEnough if the group has none for this member.
func (s *shareReader) poll(ctx context.Context, cl *kgo.Client) ([]*kgo.Record, error) {
	polling, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	if !s.follow {
		go func() { stop(s.awaitEnd(polling, cl)) }()
	}
	for {
		fetches := cl.PollFetches(polling)
		switch records := fetches.Records(); {
		case len(records) > 0:
			return records, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case polling.Err() != nil:
			return nil, context.Cause(polling)
		case fetches.Err() != nil:
			return nil, fetches.Err()
		}
	}
}

// awaitEnd returns errEnough when the group has no records for this member, and another error after the timeout.
func (s *shareReader) awaitEnd(ctx context.Context, cl *kgo.Client) error {
	for end := time.Now().Add(s.timeout); ; {
		select {
		case <-time.After(shareCheckInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
		available, busy, err := s.available(ctx, cl)
		switch waited := time.Until(end) < max(s.timeout-busyTimeout, 0); {
		case err == nil && (!available || busy && waited):
			return errEnough
		case time.Now().After(end):
			return errors.Join(errors.New("the brokers delivered no record within "+s.timeout.String()+"; 'gregor share describe' shows the group"), err)
		}
	}
}

// available reports whether a member could get records of the topics now. If busy is true, the
// records may still be unreachable: other members may have their partitions, or they may wait for earlier records.
func (s *shareReader) available(ctx context.Context, cl *kgo.Client) (available, busy bool, _ error) {
	r, err := share.Describe(ctx, cl, s.share)
	if err != nil {
		return false, false, err
	}
	for _, topic := range s.topics {
		if !slices.ContainsFunc(r.Partitions, func(p share.Partition) bool { return p.Topic == topic }) {
			available = true // the group has not begun with the topic yet
		}
	}
	for _, p := range r.Partitions {
		if slices.Contains(s.topics, p.Topic) && p.MayHaveRecords() {
			available, busy = true, busy || p.Acquired > 0 || p.Claimed > 0 || p.Delayed > 0 || p.Scheduled > 0
		}
	}
	return available, busy || len(r.Members) > 1, nil
}

// checkTopics refuses missing topics, for which a member would wait without an error.
func checkTopics(ctx context.Context, cl *kgo.Client, topics []string) error {
	found, err := admin.FindTopics(ctx, cl, topics...)
	if err != nil {
		return err
	}
	var errs []error
	for _, name := range topics {
		errs = append(errs, admin.TypedTopicError(ctx, cl, found[name]))
	}
	return errors.Join(errs...)
}

// noticeNewGroup tells the user if joining will create the share group, because its name may be mistyped.
func noticeNewGroup(ctx context.Context, cl *kgo.Client, group string) {
	if _, err := share.Describe(ctx, cl, group); errors.Is(err, kerr.GroupIDNotFound) { // the member reports other errors
		command.Notice("share group %s does not exist, so consume creates it; 'gregor share list' shows the groups, and 'gregor share delete' removes one", group)
	}
}
