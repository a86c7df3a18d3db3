package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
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
}

// run returns nil after a signal, unless the output has unread lines.
func (s *shareReader) run(ctx context.Context) error {
	err := s.join(ctx)
	if err == nil || errors.Is(err, errEnough) || ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil
	}
	return s.Error(fmt.Errorf("share group %s: %w", human.Text(s.share), err))
}

// join reads as a member. It returns errEnough if no record is available.
func (s *shareReader) join(ctx context.Context) error {
	acks := ShareAcks{Status: kgo.AckAccept, Timeout: shareAckTimeout}
	size := min(cmp.Or(s.count, maxShareRecords), maxShareRecords)
	cl, err := s.Open(append(acks.Options(), kgo.ShareGroup(s.share), kgo.ConsumeTopics(s.topics...), kgo.ShareMaxRecords(int32(size)),
		kgo.ShareMaxRecordsStrict(), OneFetchPerPoll(), kgo.FetchMaxWait(100*time.Millisecond))...)
	if err != nil {
		return err
	}
	defer cl.Close() // returns the records that are not accepted
	defer cli.WatchLeaders(ctx, cl, s.topics, nil)()
	for !s.print.isFull() {
		if s.print.out.IsClosed() && ctx.Err() == nil { // a fetched record would use up a delivery, which may be its last
			return ErrUnread
		}
		records, err := s.poll(ctx, cl)
		if err != nil {
			return err
		}
		s.print.out.WhileWaiting = acks.KeepLocks(records)
		printed, err := s.print.printConsumed(ctx, records)
		if err := acks.Finish(records[:printed]); err != nil {
			return fmt.Errorf("printed records were not accepted, and will be delivered again: %w", err)
		}
		if err != nil {
			return err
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
	if err != nil || r.IsPaused {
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

// noticeGroup tells the user if the share group is paused, or if joining will create it, because its name may be mistyped.
func noticeGroup(ctx context.Context, cl *kgo.Client, group string) {
	r, err := share.Describe(ctx, cl, group)
	if r != nil && r.IsPaused {
		command.Notice("share group %s is paused, so consume gets no records until 'gregor share resume'", group)
	}
	if errors.Is(err, kerr.GroupIDNotFound) { // the member reports other errors
		command.Notice("share group %s does not exist, so consume creates it; 'gregor share list' shows the groups, and 'gregor share delete' removes one", group)
	}
}
