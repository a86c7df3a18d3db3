package forward

import (
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// Every heartbeat of every member names the missing topics, so attempts are spaced out. There is also a
// pause after a success, in which this broker learns of the topic.
const (
	firstPause   = time.Second
	longestPause = 10 * time.Second
	// forgetAfter is the time after its pause for which a failure is still reported. It is longer than the
	// interval of heartbeats.
	forgetAfter = time.Minute
)

const (
	// maxAttempts bounds the topics that are being created, those that are being extended, and the outcomes that are remembered.
	maxAttempts = 10_000
	// maxRecords bounds the metadata records that one request causes, because a controller refuses a whole
	// request that is too large. Later heartbeats cause the requests for the other topics.
	maxRecords = 5000
	// maxReason is the length, in bytes, after which a reason is cut. A reason may quote the client's values.
	maxReason = 500
)

// InternalTopics creates the repartition topics and changelog topics of streams groups. The controller
// sees the member as the client, and applies its permissions and its quota.
//
// Invariant: a topic is in the map `creating` from the call of Create until the controller has answered.
type InternalTopics struct {
	client *Client
	log    *zap.Logger

	mu        sync.Mutex
	creating  map[string]bool
	extending map[string]bool
	outcomes  map[string]outcome
}

// outcome is the result of the last attempt to create a topic.
type outcome struct {
	reason   string // empty after a success
	failures int    // in a row
	retryAt  time.Time
}

// Failure says why a topic could not be created.
type Failure struct{ Topic, Reason string }

// NewInternalTopics returns an InternalTopics that sends its requests with the given client.
func NewInternalTopics(client *Client, log *zap.Logger) *InternalTopics {
	return &InternalTopics{client: client, log: log, creating: map[string]bool{}, extending: map[string]bool{}, outcomes: map[string]outcome{}}
}

// Create starts to create topics, and returns at once. It skips topics that are being created or whose
// pause has not ended. The result has the topics whose last attempt has failed, in the given order.
func (t *InternalTopics) Create(topics []kmsg.CreateTopicsRequestTopic, from Origin) (failures []Failure) {
	now, records := time.Now(), int64(0)
	var due []kmsg.CreateTopicsRequestTopic
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, topic := range topics {
		last := t.outcomeOf(topic.Topic, now)
		if last.reason != "" {
			failures = append(failures, Failure{topic.Topic, last.reason})
		}
		size := 1 + max(int64(topic.NumPartitions), 0) + int64(len(topic.Configs))
		if t.creating[topic.Topic] || now.Before(last.retryAt) || len(t.creating) == maxAttempts || len(due) > 0 && records+size > maxRecords {
			continue
		}
		t.creating[topic.Topic] = true
		due, records = append(due, topic), records+size
	}
	if len(due) > 0 {
		go t.create(due, from)
	}
	return failures
}

// outcomeOf returns the zero value if there was no recent attempt.
func (t *InternalTopics) outcomeOf(topic string, now time.Time) outcome {
	if last := t.outcomes[topic]; !last.expired(now) {
		return last
	}
	return outcome{}
}

func (o outcome) expired(now time.Time) bool { return now.Sub(o.retryAt) > forgetAfter }

func (t *InternalTopics) create(topics []kmsg.CreateTopicsRequestTopic, from Origin) {
	reasons, throttle := t.request(topics, from)
	fresh := t.remember(topics, reasons, throttle)
	for _, f := range fresh[:min(len(fresh), maxLoggedAtOnce)] {
		t.log.Warn("internal topic of a streams group could not be created", zap.String("topic", f.Topic), zap.String("reason", f.Reason))
	}
}

// request returns the reasons for the topics that were not created, and the pause that the client's quota demands.
func (t *InternalTopics) request(topics []kmsg.CreateTopicsRequestTopic, from Origin) (reasons map[string]string, throttle time.Duration) {
	reasons = map[string]string{}
	resp, err := t.client.createTopics(topics, &from)
	if err != nil {
		for i := range topics {
			reasons[topics[i].Topic] = kerr.TypedErrorForCode(forwardCode(err)).Description
		}
		t.log.Debug("request for the internal topics of a streams group has failed", zap.Error(err))
		return reasons, 0
	}
	for _, r := range resp.Topics {
		switch {
		case r.ErrorCode == 0 || r.ErrorCode == kerr.TopicAlreadyExists.Code:
		case r.ErrorMessage == nil || *r.ErrorMessage == "":
			reasons[r.Topic] = kerr.TypedErrorForCode(r.ErrorCode).Description
		default:
			text := *r.ErrorMessage
			reasons[r.Topic] = strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxReason)], "?"))
		}
	}
	return reasons, time.Duration(resp.ThrottleMillis) * time.Millisecond
}

// remember ends the attempts for the topics. It returns the failures whose reason is new.
func (t *InternalTopics) remember(topics []kmsg.CreateTopicsRequestTopic, reasons map[string]string, throttle time.Duration) (fresh []Failure) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.outcomes)+len(topics) > maxAttempts {
		// Half of the entries are removed, so that this is rare. Their topics are only tried again earlier.
		maps.DeleteFunc(t.outcomes, func(_ string, o outcome) bool { return o.expired(now) })
		maps.DeleteFunc(t.outcomes, func(string, outcome) bool { return len(t.outcomes) > maxAttempts/2 })
	}
	for i := range topics {
		name := topics[i].Topic
		last, next := t.outcomeOf(name, now), outcome{reason: reasons[name]}
		if next.reason != "" {
			next.failures = last.failures + 1
			if next.reason != last.reason {
				fresh = append(fresh, Failure{name, next.reason})
			}
		}
		next.retryAt = now.Add(max(throttle, backoff.Delay(firstPause, longestPause, next.failures)))
		t.outcomes[name] = next
		delete(t.creating, name)
	}
	return fresh
}
