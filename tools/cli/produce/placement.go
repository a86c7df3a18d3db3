package produce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/keyhash"
)

// indexAge is the time after which placement reads what other clients have written since. The input may have no end.
const indexAge = time.Second

const (
	// The index has at most so many millions of keys. The console's runs in the process of a node.
	commandMillions, consoleMillions = 20, 1
	// shortScan limits the time to read the topic if somebody waits at a page, or if the partition is known already.
	shortScan = 10 * time.Second
)

// errAwaitsWrites means that a line must be parsed again when all earlier ones are written, so that the index has them.
var errAwaitsWrites = errors.New("earlier lines are not written yet")

// placement chooses the partitions of keys on a topic that may be compacted, so that a record replaces the key's last one.
// It reads a sample of the topic at the first key. It reads the whole topic at the first tombstone, or if no partitioner
// fits the sample. A user without DESCRIBE_CONFIGS cannot tell whether the topic is compacted, and is refused only a tombstone.
type placement struct {
	ctx        context.Context // of the command; parsers have none
	cl         *kgo.Client
	topic      string
	partitions int32
	chosen     keyhash.Partitioner // with --partitioner, or else ""
	notice     func(format string, args ...any)
	// writesAreVisible says that a reader sees each line that the writer has finished.
	writesAreVisible bool
	isEmbedded       bool
	// namesPartitions says that each line has its partition. A replay writes even a tombstone that misses its key.
	namesPartitions, isReplay bool

	rules            *topicRules         // nil until the first key
	partitioner      keyhash.Partitioner // "" if none fits
	index            *keyhash.Index
	indexedAt        time.Time
	hasUnwritten     bool  // lines were placed since the last errAwaitsWrites
	unreadable       error // why the topic's keys cannot be read
	toldOfUnreadable bool
	// hasUnindexed says that the index may lack values that this command has placed before it was read.
	hasUnindexed bool
	unmatched    int // tombstones whose key has no value
	found        []int32
}

// placementError stops the input, because each later key would fail too.
type placementError struct{ error }

func (e placementError) Unwrap() error { return e.error }

// place appends a record with a key once for each partition that must get it.
func (p *placement) place(lines []line, l line) ([]line, error) {
	if p.namesPartitions && l.value != nil {
		p.hasUnwritten, p.hasUnindexed = true, p.hasUnindexed || p.index == nil && !p.writesAreVisible
		if p.index != nil {
			p.index.Set(l.key, l.partition, true)
		}
		return append(lines, l), nil
	}
	if p.rules == nil {
		p.begin()
	}
	if p.rules.isKnown && !p.rules.compacted {
		return append(lines, l), nil
	}
	if needsIndex := l.value == nil || p.partitioner == "" && p.rules.isKnown; needsIndex {
		if err := p.updateIndex(); err != nil {
			return lines, err
		}
	}
	p.hasUnwritten = true
	switch {
	case p.namesPartitions:
		return p.checkTombstone(lines, l)
	case l.value == nil:
		return p.placeTombstone(lines, l)
	case p.partitioner == "" && p.rules.failure != nil: // the topic may be compacted
		return lines, placementError{p.rules.failure}
	case p.partitioner == "" && !p.rules.isKnown:
		l.partition = keyhash.Murmur2.Partition(l.key, p.partitions)
	case p.partitioner == "" && p.index == nil:
		return lines, p.refusal()
	case p.partitioner != "":
		l.partition = p.partitioner.Partition(l.key, p.partitions)
	}
	if p.index == nil {
		p.hasUnindexed = !p.writesAreVisible
		return append(lines, l), nil
	}
	p.found = p.index.Partitions(p.found[:0], l.key)
	if len(p.found) > 0 && p.chosen == "" && !slices.Contains(p.found, l.partition) {
		l.partition = p.found[0]
	}
	if l.partition == anyPartition {
		return lines, errors.New("the key is new, and the topic's keys follow no single partitioner; choose one with --partitioner: " + keyhash.Help)
	}
	p.index.Set(l.key, l.partition, true)
	return append(lines, l), nil
}

func (p *placement) begin() {
	p.rules = new(describeRules(p.ctx, p.cl, p.topic))
	switch {
	case p.chosen != "":
		p.partitioner = p.chosen
	case p.partitions == 1 || p.namesPartitions:
		p.partitioner = keyhash.Murmur2
	case p.rules.compacted || !p.rules.isKnown:
		var fitting keyhash.Fitting
		if fitting, p.unreadable = keyhash.Sample(p.ctx, p.cl, p.topic); p.unreadable == nil && len(fitting) > 0 {
			p.partitioner = fitting[0]
		}
	}
}

// updateIndex leaves no index if the topic cannot be read. Its only error is errAwaitsWrites.
func (p *placement) updateIndex() error {
	if p.unreadable != nil || time.Since(p.indexedAt) < indexAge {
		return nil
	}
	if p.hasUnwritten {
		p.hasUnwritten = false
		return errAwaitsWrites
	}
	ctx, millions := p.ctx, commandMillions
	if p.isEmbedded {
		millions = consoleMillions
	}
	if p.isEmbedded || p.namesPartitions {
		limited, cancel := context.WithTimeout(ctx, shortScan)
		defer cancel()
		ctx = limited
	}
	if p.index == nil {
		p.index = keyhash.NewIndex(millions)
	}
	if p.unreadable = p.index.Update(ctx, p.cl, p.topic); p.unreadable != nil {
		p.index = nil
	}
	if p.index == nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		p.unreadable = fmt.Errorf("the topic cannot be read within %v", shortScan)
	}
	p.indexedAt = time.Now()
	return nil
}

func (p *placement) refusal() error {
	cause := p.unreadable
	if errors.Is(cause, kerr.TopicAuthorizationFailed) {
		cause = errors.New("the user needs READ on it")
	}
	return placementError{fmt.Errorf("a key must go to the partition in which topic %s has it, and that is unknown: %v; "+
		"name the --partitioner of the topic's producers: %s", p.topic, cause, keyhash.Help)}
}

func (p *placement) placeTombstone(lines []line, l line) ([]line, error) {
	p.found = p.found[:0]
	switch {
	case p.index != nil:
		p.found = p.index.Partitions(p.found, l.key)
	case p.chosen == "" && p.partitions > 1:
		return lines, p.refusal()
	default:
		p.noticeUnchecked()
	}
	if p.index != nil && len(p.found) == 0 && !p.hasUnindexed {
		p.unmatched++
	}
	hashed := cmp.Or(p.partitioner, keyhash.Murmur2).Partition(l.key, p.partitions)
	if len(p.found) == 0 || p.hasUnindexed && !slices.Contains(p.found, hashed) {
		p.found = append(p.found, hashed)
	}
	for _, l.partition = range p.found {
		lines = append(lines, l)
		if p.index != nil {
			p.index.Set(l.key, l.partition, false)
		}
	}
	return lines, nil
}

func (p *placement) noticeUnchecked() {
	if !p.toldOfUnreadable {
		p.toldOfUnreadable = true
		p.notice("not checked whether the topic has the keys of the tombstones: %v", p.unreadable)
	}
}

// checkTombstone appends a tombstone whose line names the partition.
func (p *placement) checkTombstone(lines []line, l line) ([]line, error) {
	if p.index == nil {
		p.noticeUnchecked()
		return append(lines, l), nil
	}
	p.found = p.index.Partitions(p.found[:0], l.key)
	switch {
	case slices.Contains(p.found, l.partition) || p.hasUnindexed:
	case len(p.found) > 0 && !p.isReplay:
		return lines, fmt.Errorf("the key is in partition %d, so a tombstone in partition %d would erase nothing; leave out the partition", p.found[0], l.partition)
	default:
		p.unmatched++
	}
	p.index.Set(l.key, l.partition, false)
	return append(lines, l), nil
}
