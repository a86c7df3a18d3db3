package produce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/keyhash"
)

// sampleAge is the time after which a tombstone causes another sample, if the last one had too few keys to show the
// partitioner. The input may have no end, and other producers may have filled the topic since.
const sampleAge = time.Second

// placement chooses the partitions of keys on a topic that may be compacted, so that a record replaces the key's last one.
// It follows the partitioner that fits a sample of the topic, and refuses a key if none does. Without
// DESCRIBE_CONFIGS, the cleanup policy is unknown. The placement then refuses only tombstones.
type placement struct {
	ctx        context.Context // of the command; parsers have none
	cl         *kgo.Client
	topic      string
	partitions int32
	chosen     keyhash.Partitioner // with --partitioner, or else ""
	warn       func(text string)

	rules      *topicRules // nil until the first key
	fitting    keyhash.Fitting
	unreadable error     // why there is no sample
	sampledAt  time.Time // zero before the first sample
	hasWarned  bool
}

// placementError stops the input, because each later key would fail too.
type placementError struct{ error }

func (e placementError) Unwrap() error { return e.error }

// partitionOf returns anyPartition if the topic is not compacted. The sender then uses the topic's latest number of partitions.
func (p *placement) partitionOf(key []byte, isTombstone bool) (int32, error) {
	if p.rules == nil {
		p.rules = new(describeRules(p.ctx, p.cl, p.topic))
	}
	switch {
	case p.rules.isKnown && !p.rules.compacted:
		return anyPartition, nil
	case p.partitions == 1:
		return 0, nil
	case p.chosen != "":
		if isTombstone {
			p.warnUnlessChosenFits()
		}
		return p.chosen.Partition(key, p.partitions), nil
	}
	p.updateSample(isTombstone)
	switch {
	case len(p.fitting) > 0:
		return p.fitting[0].Partition(key, p.partitions), nil
	case p.rules.failure != nil: // the topic may be compacted
		return 0, placementError{p.rules.failure}
	case !p.rules.isKnown && !isTombstone:
		return keyhash.Murmur2.Partition(key, p.partitions), nil
	}
	return 0, placementError{p.refusal(isTombstone)}
}

func (p *placement) updateSample(isTombstone bool) {
	isOutdated := isTombstone && len(p.fitting) > 1 && time.Since(p.sampledAt) > sampleAge
	if !p.sampledAt.IsZero() && !isOutdated {
		return
	}
	p.fitting, p.unreadable = keyhash.Sample(p.ctx, p.cl, p.topic)
	p.sampledAt = time.Now()
	if errors.Is(p.unreadable, kerr.TopicAuthorizationFailed) {
		p.unreadable = errors.New("the user needs READ on it")
	}
}

func (p *placement) refusal(isTombstone bool) error {
	const choose = "name the --partitioner of the topic's producers: " + keyhash.Help
	if p.unreadable != nil {
		return fmt.Errorf("a key must go to the partition in which topic %s has it, and that is unknown: %v; %s", p.topic, p.unreadable, choose)
	}
	fix := choose
	if isTombstone {
		fix = p.erasureAdvice()
	}
	return fmt.Errorf("no single partitioner has placed the keys of topic %s, as after added partitions or with different clients; %s", p.topic, fix)
}

func (p *placement) warnUnlessChosenFits() {
	if p.hasWarned {
		return
	}
	p.updateSample(true)
	switch {
	case p.unreadable != nil:
		p.warn(fmt.Sprintf("not checked whether %s has placed the keys of topic %s: %v", p.chosen, p.topic, p.unreadable))
	case !slices.Contains(p.fitting, p.chosen):
		p.warn(fmt.Sprintf("%s has not placed all keys of topic %s, so a tombstone may miss its key; %s", p.chosen, p.topic, p.erasureAdvice()))
	default:
		return
	}
	p.hasWarned = true
}

func (p *placement) erasureAdvice() string {
	return fmt.Sprintf(`write the tombstone with --partition to each partition that "gregor consume %s --key KEY --format '%%p\n'" prints`, p.topic)
}
