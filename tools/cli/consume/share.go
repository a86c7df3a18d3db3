package consume

import (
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
	smallShareRecords, maxShareRecords = 24, 500 // in one fetch
	// shareCheckInterval is the time without records after which a member asks whether any are available.
	shareCheckInterval = 500 * time.Millisecond
	shareAckTimeout    = 30 * time.Second
	// busyTimeout is the time for which a member waits for records that other members may have.
	busyTimeout = 5 * time.Second
)

// shareReader prints records as a member of a share group, and accepts them afterwards.
type shareReader struct {
	*flags
	topics  []string
	print   *printer
	left    int64 // records to print; negative for all
	printed int64
}

// run returns nil after a signal, because every record is then either printed and accepted, or available again.
func (s *shareReader) run(ctx context.Context) error {
	// The client's size of a fetch is fixed, so another size needs a new member.
	for limit := s.left; s.left != 0; limit = (s.left + 1) / 2 {
		size := s.largestFetch()
		if s.left > 0 {
			size = min(size, limit)
		}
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

// largestFetch limits the records that a closed pipe leaves unprinted to about twice those that it has taken, because each of
// them loses one of its deliveries. For the same reason, no fetch asks for more than s.left records. The sizes are few,
// because a new member waits for a rebalance.
func (s *shareReader) largestFetch() int64 {
	switch {
	case s.print.out.handover == nil || s.count > 0 || s.printed >= maxShareRecords/2:
		return maxShareRecords
	case s.printed >= smallShareRecords/2:
		return smallShareRecords
	}
	return 1
}

// join reads as one member while `size` is the right size of a fetch. It returns errEnough if no record is available.
func (s *shareReader) join(ctx context.Context, size int64) error {
	acks := ShareAcks{Status: kgo.AckAccept, Timeout: shareAckTimeout}
	cl, err := s.Open(append(acks.Options(), kgo.ShareGroup(s.share), kgo.ConsumeTopics(s.topics...), kgo.ShareMaxRecords(int32(size)),
		kgo.ShareMaxRecordsStrict(), OneFetchPerPoll(), kgo.FetchMaxWait(100*time.Millisecond))...)
	if err != nil {
		return err
	}
	defer cl.Close() // releases the records that are not accepted
	defer cli.WatchLeaders(ctx, cl, s.topics, nil)()
	for largest := s.largestFetch(); (s.left < 0 || s.left >= size) && largest == s.largestFetch(); {
		if h := s.print.out.handover; h != nil && s.printed == 0 && h.pipe.awaitClose(0) { // a fetched record would lose a delivery
			return errClosedPipe
		}
		records, err := s.poll(ctx, cl)
		printed := 0
		if err == nil {
			s.print.out.WhileWaiting = acks.KeepLocks(records)
			printed, err = s.print.printConsumed(ctx, records)
		}
		s.left -= int64(printed)
		s.printed += int64(printed)
		if len(records) == 0 {
			return err
		}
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
