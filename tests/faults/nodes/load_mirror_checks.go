package nodes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

// savedTopic is the name under which a backup is restored.
const savedTopic = "saved"

// copyModel has what the pair may do until its next check.
type copyModel struct {
	caughtUp      time.Time
	excused       map[string]bool // topics that may stop
	hasFailedOver bool            // so input may be lost, and results may repeat
	repeats       int             // results
	mark          float64         // the value of a quota on the primary
}

// content is what a site has.
type content struct {
	ids     map[string][16]byte
	logs    map[topicPartition][]history.Log // of each replica
	offsets map[topicPartition]int64
}

func readContent(site *run) (content, error) { return readTopics(site, mirroredTopics...) }

// readTopics waits until no transaction is open.
func readTopics(site *run, names ...string) (c content, _ error) {
	c = content{ids: map[string][16]byte{}, logs: map[topicPartition][]history.Log{}}
	err := site.retry("the offsets of the application", func(ctx context.Context) (err error) {
		c.offsets, err = appOffsets(ctx, site.admin)
		return err
	})
	for i := 0; i < len(names) && err == nil; i++ {
		// Retention may pass the reader, which then begins again.
		err = site.retry("the replicas of "+names[i], func(ctx context.Context) error { return c.readTopic(ctx, site, names[i]) })
	}
	return c, err
}

func (c *content) readTopic(ctx context.Context, site *run, name string) error {
	topics, err := site.metadata(ctx, 0, name)
	if err != nil {
		return err
	}
	s := &stream{r: site, topic: name, parts: make([]history.Partition, mirroredPartitions)}
	starts, ends, err := s.bounds(true)
	if err != nil {
		return err
	}
	c.ids[name] = topics[0].TopicID
	for _, p := range topics[0].Partitions {
		var logs []history.Log
		for _, id := range p.Replicas {
			bounds := history.Log{Replica: id, Start: starts[name][p.Partition].Offset, End: ends[name][p.Partition].Offset}
			log, err := s.readCopy(ctx, topics[0].TopicID, p.Partition, bounds)
			if err != nil {
				return err
			}
			logs = append(logs, log)
		}
		c.logs[topicPartition{name, p.Partition}] = logs
	}
	return nil
}

// readCopy reads one replica between the bounds of its leader. A former leader may start later, because it has applied a
// DeleteRecords that never reached its followers. So it may also be read from an offset that such a request has named.
func (s *stream) readCopy(ctx context.Context, id [16]byte, partition int32, bounds history.Log) (log history.Log, err error) {
	starts := []int64{bounds.Start}
	if s.topic == middleTopic {
		starts = append(starts, s.r.purges.within(partition, bounds)...)
	}
	for _, start := range starts {
		log = history.Log{Replica: bounds.Replica, Start: start, End: bounds.End}
		read := replicaReader{stream: s, client: s.r.client, broker: int(log.Replica), id: id, committed: true,
			logs: map[int32]*history.Log{partition: &log}, next: map[int32]int64{partition: start}}
		_, err = read.more(ctx)
		if startsLater := errors.Is(err, kerr.OffsetOutOfRange) && read.next[partition] == start; !startsLater {
			break
		}
	}
	return log, err
}

// visible returns the records in a range by offset, and those of the table by key.
func visible(topic string, log history.Log, start, end int64) map[uint64]history.Record {
	all := map[uint64]history.Record{}
	for _, r := range log.Records {
		switch {
		case r.Offset < start || r.Offset >= end:
		case topic != tableTopic:
			all[uint64(r.Offset)] = r
		case r.Tombstone:
			delete(all, r.Key)
		default:
			all[r.Key] = r
		}
	}
	return all
}

// compareLogs compares a copy with its original up to an offset. Only two topics may have different starts.
func compareLogs(tp topicPartition, original, got history.Log, end int64) error {
	var start int64
	if tp.topic == eventsTopic || tp.topic == middleTopic {
		start = max(original.Start, got.Start)
	}
	want, has := visible(tp.topic, original, start, end), visible(tp.topic, got, start, end)
	for _, key := range slices.Concat(slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(has))) {
		if a, b := has[key], want[key]; a != b {
			return fmt.Errorf("%v on broker %d has %v at offset %d, and the original %v at %d", tp, got.Replica, a.Value, a.Offset, b.Value, b.Offset)
		}
	}
	return nil
}

// compareContents wants some topics to be equal on all replicas, and the offsets if no topic is left out.
func compareContents(original, copied content, topics []string) error {
	for tp, replicas := range copied.logs {
		for i := 0; i < len(replicas) && slices.Contains(topics, tp.topic); i++ {
			want := original.logs[tp][0]
			if replicas[i].End != want.End {
				return fmt.Errorf("short-copy: %v ends at %d, and the original at %d", tp, replicas[i].End, want.End)
			}
			if err := compareLogs(tp, want, replicas[i], want.End); err != nil {
				return fmt.Errorf("wrong-copy: %w", err)
			}
		}
	}
	if len(topics) == len(mirroredTopics) && !maps.Equal(original.offsets, copied.offsets) {
		return fmt.Errorf("wrong-offsets: the copy has %v, and the original %v", copied.offsets, original.offsets)
	}
	return nil
}

// checkPrefixes leaves out the topics in which the original may have replaced or deleted what the copy has.
func checkPrefixes(original, copied content) error {
	for tp, replicas := range copied.logs {
		for i := 0; i < len(replicas) && tp.topic != tableTopic && tp.topic != middleTopic; i++ {
			if err := compareLogs(tp, original.logs[tp][0], replicas[i], replicas[i].End); err != nil {
				return fmt.Errorf("wrong-copy: %w", err)
			}
		}
	}
	return nil
}

func checkUnchanged(before, after content) error {
	if err := compareContents(before, after, mirroredTopics); err != nil {
		return fmt.Errorf("late-mirror: %w", err)
	}
	if !maps.Equal(before.ids, after.ids) {
		return errors.New("late-mirror: a topic was replaced")
	}
	return nil
}

func (s *sites) markPrimary() error { return s.setMark(s.primary) }

// setMark gives a quota a value that the other site has never had.
func (s *sites) setMark(site *run) error {
	s.mark += 1e9
	return site.retry("the quota", func(ctx context.Context) error {
		results, err := site.admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("marked")}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: s.mark}}}})
		if err != nil {
			return err
		}
		return results[0].Err
	})
}

func (s *sites) checkMark(site *run) error {
	var found kadm.DescribedClientQuotas
	err := site.retry("the quota", func(ctx context.Context) (err error) {
		found, err = site.admin.DescribeClientQuotas(ctx, false, nil)
		return err
	})
	if err == nil && (len(found) != 1 || found[0].Values[0].Value != s.mark) {
		return fmt.Errorf("wrong-quota: the primary was given %v, and this site has %v", s.mark, found)
	}
	return err
}

// stoppedTopics reports a violation for a topic that has no reason to stop.
func (s *sites) stoppedTopics(ctx context.Context) (stopped []string, _ error) {
	if time.Since(s.caughtUp) > recordLife*8/10 { // retention alone stops no copy
		s.excused[tableTopic] = true
	}
	list, err := mirror.Status(ctx, s.standby.client)
	for _, t := range list {
		if t.State != mirror.Stopped {
			continue
		}
		stopped = append(stopped, t.Topic)
		if !s.excused[t.Topic] {
			s.r.violate("false-stop: %s: %s", t.Topic, t.Problem)
			s.excused[t.Topic] = true
		}
	}
	return stopped, err
}

// check judges the results, and waits until each copy is equal to its source. It fixes those that have stopped.
func (s *sites) check() error {
	s.app.kill()
	for _, m := range s.mirrors {
		if !m.destination.isHeld() || s.rnd.IntN(3) == 0 {
			m.heal()
		}
	}
	s.startMirrors()
	original, err := s.finishInput()
	if err != nil {
		return err
	}
	if err := errors.Join(s.checkResults(original), s.checkMark(s.primary)); err != nil {
		return err
	}
	for fixes := 0; ; fixes++ {
		stopped, err := s.awaitCopies(original)
		if err != nil {
			return err
		} else if len(stopped) == 0 {
			break
		} else if fixes == 2 { // each of two topics may stop
			return fmt.Errorf("stuck: %v have stopped again", stopped)
		}
		s.r.say("%v have stopped", stopped)
		if err := s.demote(); err != nil {
			return err
		}
	}
	s.caughtUp = time.Now()
	s.pass(6 * time.Second) // for the next report
	clear(s.excused)
	return nil
}

// finishInput returns the primary's content when the application has processed all input.
func (s *sites) finishInput() (c content, err error) {
	s.app.run(s.primary, s.app.process, func(ctx context.Context) error {
		cl, err := s.app.connect(ctx, "producer") // instead of a wait for the timeout of its transaction
		if err != nil {
			return err
		}
		cl.Close()
		for s.app.goesOn(ctx) {
			time.Sleep(appPause)
		}
		return nil
	})
	err = s.primary.retry("the application", func(context.Context) error {
		time.Sleep(3 * time.Second)
		c, err := readTopics(s.primary, inputTopic, middleTopic)
		for tp, replicas := range c.logs {
			if list := replicas[0].Records; len(list) > 0 && list[len(list)-1].Offset >= c.offsets[tp] {
				return fmt.Errorf("it is at %d in %v", c.offsets[tp], tp)
			}
		}
		return err
	})
	s.app.stop()
	if err != nil {
		return c, err
	}
	return readContent(s.primary)
}

func (c content) count(topic string) map[int64]int {
	counts := map[int64]int{}
	for p := range int32(mirroredPartitions) {
		for _, r := range c.logs[topicPartition{topic, p}][0].Records {
			counts[r.N]++
		}
	}
	return counts
}

func (s *sites) checkResults(c content) error {
	input, output, repeats := c.count(inputTopic), c.count(outputTopic), 0
	for id := range input {
		if output[id] == 0 {
			return fmt.Errorf("skipped-result: the input %d has none", id)
		}
		repeats += output[id] - 1
	}
	for _, id := range s.app.acknowledged {
		if input[id] == 0 && !s.hasFailedOver {
			return fmt.Errorf("lost-write: the input %d is missing", id)
		}
	}
	if repeats != s.repeats && !s.hasFailedOver {
		return fmt.Errorf("doubled-result: %d results are repeated, and were %d", repeats, s.repeats)
	}
	s.app.acknowledged = slices.Collect(maps.Keys(input))
	s.repeats, s.hasFailedOver = repeats, false
	return nil
}

// awaitCopies returns the topics that are reported as stopped, once the others are equal to their originals.
func (s *sites) awaitCopies(original content) (stopped []string, _ error) {
	err := s.standby.retry("the copies", func(ctx context.Context) (err error) {
		defer time.Sleep(2 * time.Second)
		s.startMirrors() // one ends if a cluster does not answer at its start
		if stopped, err = s.stoppedTopics(ctx); err != nil {
			return err
		}
		copied, err := readContent(s.standby)
		if err != nil {
			return err
		}
		following := slices.DeleteFunc(slices.Clone(mirroredTopics), func(name string) bool { return slices.Contains(stopped, name) })
		return errors.Join(compareContents(original, copied, following), s.checkMark(s.standby))
	})
	return stopped, err
}

// checkSaved restores the topics that the standby has deleted, except those in `checked`, to which it adds them.
func (s *sites) checkSaved(before content, folder string, checked map[string]bool) error {
	for _, name := range mirroredTopics {
		var isDeleted bool
		err := s.standby.retry("the id of "+name, func(ctx context.Context) error {
			topics, err := s.standby.metadata(ctx, 0, name)
			if errors.Is(err, kerr.UnknownTopicOrPartition) {
				isDeleted = true
				return nil
			}
			isDeleted = err == nil && topics[0].TopicID != before.ids[name]
			return err
		})
		if err == nil && isDeleted && !checked[name] {
			checked[name] = true
			err = s.compareSaved(name, folder, before)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *sites) compareSaved(name, folder string, before content) error {
	line := fmt.Sprintf("restore %s --as %s --from %s --execute --config cleanup.policy=delete --config retention.ms=-1",
		name, savedTopic, folder)
	if err := s.launch(s.standby, line, 0).wait(); err != nil {
		return fmt.Errorf("unsaved: %s: %w", name, err)
	}
	saved, err := readTopics(s.standby, savedTopic)
	if err != nil {
		return err
	}
	for p := range int32(mirroredPartitions) {
		tp := topicPartition{name, p}
		deleted := before.logs[tp][0]
		if err := compareLogs(tp, deleted, saved.logs[topicPartition{savedTopic, p}][0], deleted.End); err != nil {
			return fmt.Errorf("unsaved: %w", err)
		}
	}
	return s.standby.retry("the deletion of "+savedTopic, func(ctx context.Context) error {
		if _, err := s.standby.admin.DeleteTopic(ctx, savedTopic); !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return errors.Join(err, errors.New("it may still exist"))
		}
		return nil
	})
}
