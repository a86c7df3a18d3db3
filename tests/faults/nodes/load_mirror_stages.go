package nodes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

// holdOffsets opens a transaction in the output, so that the mirror must hold all offsets back. Then a new group commits.
// The result must be called after a failover. It ends the transaction, and checks that the group would skip no record.
func (s *sites) holdOffsets() (check func() error, _ error) {
	s.r.say("a transaction holds the offsets back")
	source, standby, group := s.primary, s.standby, fmt.Sprint("new-", s.r.ids.Add(1))
	connect := func() *kgo.Client {
		return source.newClient(kgo.TransactionalID("hanging"), kgo.TransactionTimeout(15*time.Minute))
	}
	err := source.retry("the hanging transaction", func(ctx context.Context) error {
		cl := connect()
		defer cl.Close()
		record := &kgo.Record{Topic: outputTopic, Headers: load.Identify(history.Value{Producer: 2})}
		return inOrder(cl.BeginTransaction, func() error { return produceAndWait(ctx, cl, record) })
	})
	if err != nil {
		return nil, err
	}
	var committed kadm.Offsets
	err = source.retry("the offsets of "+group, func(ctx context.Context) error {
		ends, err := source.admin.ListCommittedOffsets(ctx, inputTopic, eventsTopic)
		if err = errors.Join(err, ends.Error()); err != nil {
			return err
		}
		committed = ends.Offsets()
		return source.admin.CommitAllOffsets(ctx, group, committed)
	})
	s.pass(pick(s.variants, 15*time.Second, 50*time.Second))
	return func() error {
		err := source.retry("the end of the hanging transaction", func(ctx context.Context) error {
			cl := connect()
			defer cl.Close()
			_, _, err := cl.ProducerID(ctx)
			return err
		})
		return errors.Join(err, checkSkipsNothing(standby, group, committed))
	}, err
}

func checkSkipsNothing(promoted *run, group string, source kadm.Offsets) error {
	var found kadm.OffsetResponses
	var starts kadm.ListedOffsets
	err := promoted.retry("the offsets of "+group, func(ctx context.Context) (err error) {
		if found, err = promoted.admin.FetchOffsets(ctx, group); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return err
		}
		starts, err = promoted.admin.ListStartOffsets(ctx, source.TopicsSet().Topics()...)
		return errors.Join(err, found.Error(), starts.Error())
	})
	if err != nil {
		return err
	}
	for _, want := range source.Sorted() {
		got, has := found.Lookup(want.Topic, want.Partition)
		if !has || got.At > max(want.At, starts[want.Topic][want.Partition].Offset) {
			return fmt.Errorf("skipped-record: %s was at %d in %s-%d, and the standby has %v", group, want.At, want.Topic, want.Partition, found.Offsets())
		}
	}
	return nil
}

// moveFirstStage switches two topics, while the application goes on with the others. The standby then gets a quota of its own,
// which the mirrors must not overwrite.
func (s *sites) moveFirstStage() error {
	s.r.say("the first stage moves")
	s.app.stop()
	var states []mirror.TopicStatus
	readStates := func(ctx context.Context) (err error) {
		states, err = mirror.Status(ctx, s.standby.client, eventsTopic, tableTopic)
		return err
	}
	haveMoved := func() bool {
		return !slices.ContainsFunc(states, func(t mirror.TopicStatus) bool { return t.State != mirror.Moved })
	}
	line := fmt.Sprintf("mirror promote %s %s --source other --execute --wait 30s", eventsTopic, tableTopic)
	err := s.repeat(s.standby, line, func() (bool, error) {
		err := s.standby.retry("the status", readStates)
		return !slices.ContainsFunc(states, func(t mirror.TopicStatus) bool { return !t.HasMoved }), err
	})
	if err != nil {
		return err
	}
	if err := s.setMark(s.standby); err != nil {
		return err
	}
	s.app.writesOnlyInput = true
	s.app.start(s.primary)
	s.pass(15 * time.Second)
	if err := s.checkMark(s.standby); err != nil {
		return err
	}
	return s.standby.retry("the status", func(ctx context.Context) error {
		if err := readStates(ctx); err != nil || haveMoved() {
			return err
		}
		return fmt.Errorf("the moved topics have %+v", states)
	})
}
