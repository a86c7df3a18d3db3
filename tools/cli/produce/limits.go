package produce

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/config"
)

// batchOverhead is the size of the header of a batch, and recordOverhead the largest size of a record's length,
// attributes, timestamp and offset.
const batchOverhead, recordOverhead = 61, 21

// leastRecordOverhead is the smallest size of the same fields.
const leastRecordOverhead = 4

// recordSize returns an upper bound for the bytes of a record in a batch. Java's producer uses the same.
func recordSize(l *line) int {
	field := func(n int) int { return kbin.VarintLen(int32(n)) + n }
	size := recordOverhead + field(len(l.key)) + field(len(l.value)) + kbin.VarintLen(int32(len(l.headers)))
	for _, h := range l.headers {
		size += field(len(h.Key)) + field(len(h.Value))
	}
	return size
}

// Limit is the largest size of a record in bytes, and the property that sets it.
type Limit struct {
	Bytes    int
	Property string
}

// TooLargeError means that the client has not sent a record, because it exceeds a Limit.
type TooLargeError struct {
	Limit
	Size int
}

func (e TooLargeError) Error() string {
	return fmt.Sprintf("the record has %d bytes, but the client sends at most %d; raise %s in the client's properties", e.Size, e.Bytes, e.Property)
}

// topicRules are the configurations for which a topic refuses records. The zero value refuses nothing.
type topicRules struct {
	isKnown   bool
	maxBytes  int // of a batch
	compacted bool
	schemas   schemaRules
	source    string // gregor.mirror.source, which closes the topic
	failure   error  // why the brokers have not described the topic, other than a missing permission
}

// describeRules returns the zero value if the user may not see the configuration. The brokers then check each record.
func describeRules(ctx context.Context, cl *kgo.Client, topic string) (rules topicRules) {
	entries, err := config.Describe(ctx, cl, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: topic}, true)
	// The broker that answers may not know a new topic yet.
	if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		rules.failure = fmt.Errorf("read the configuration of topic %s: %w", topic, err)
	}
	for _, e := range entries {
		switch {
		case e.Value == nil:
		case e.Key == "max.message.bytes":
			rules.maxBytes, _ = strconv.Atoi(*e.Value)
		case e.Key == "gregor.mirror.source":
			rules.source = *e.Value
		case e.Key == "cleanup.policy":
			rules.isKnown, rules.compacted = true, strings.Contains(*e.Value, "compact")
		default:
			rules.schemas.set(e.Key, *e.Value)
		}
	}
	return rules
}

// check returns the error with which the topic would certainly refuse a record.
func (t topicRules) check(l *line, compressed bool) error {
	switch {
	case t.compacted && l.key == nil:
		return fmt.Errorf("%w; the topic is compacted, so each record needs a key", kerr.InvalidRecord)
	case t.maxBytes > 0 && !compressed && batchOverhead+l.size-recordOverhead+leastRecordOverhead > t.maxBytes:
		return t.tooLarge(l)
	}
	return t.schemas.check(l)
}

// tooLarge returns MESSAGE_TOO_LARGE with its fix.
func (t topicRules) tooLarge(l *line) error {
	limit := "max.message.bytes of the topic"
	if t.maxBytes > 0 {
		limit += fmt.Sprintf(", which is %d", t.maxBytes)
	}
	return fmt.Errorf("%w; key and value have %d bytes; raise %s", kerr.MessageTooLarge, len(l.key)+len(l.value), limit)
}
