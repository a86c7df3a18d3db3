package forward

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// TopicCreator creates topics that clients request or that coordinators need.
//
// Invariant: a topic is in the map `creating` from the call of Create until the controller has
// answered. Many clients that request the same missing topic therefore cause only one CreateTopics
// request.
type TopicCreator struct {
	client *Client
	spec   func(topic string) configs.TopicSpec
	alive  func() int // returns the number of brokers that can take replicas
	log    *zap.Logger

	mu       sync.Mutex
	creating map[string]bool
	logged   map[string]string // topic → the failure that was logged last; at most maxLogged
}

// maxLogged bounds TopicCreator.logged: clients may request any number of topics that
// cannot be created.
const maxLogged = 1000

// Limits for the topics that one client request names. A request can name hundreds of thousands of topics that
// do not exist.
const (
	maxFromRequest  = 1000 // topics that are created; the client asks again for the others
	maxLoggedAtOnce = 10   // failures that are logged
)

// NewTopicCreator returns a TopicCreator. The function spec() returns the settings of a topic. The
// function alive() returns the number of brokers, for error messages.
func NewTopicCreator(client *Client, spec func(topic string) configs.TopicSpec, alive func() int, log *zap.Logger) *TopicCreator {
	if log == nil {
		log = zap.NewNop()
	}
	return &TopicCreator{client: client, spec: spec, alive: alive, log: log,
		creating: map[string]bool{}, logged: map[string]string{}}
}

// Create starts to create topics and returns at once. The names of the topics must be valid. The
// second argument is the client that requested the topics, nil if the broker itself needs them. Topics
// that are already being created are skipped, and topics beyond maxFromRequest. Failures are logged; clients ask again until the topic
// exists.
func (t *TopicCreator) Create(topics []string, from *Origin) {
	t.mu.Lock()
	var fresh []string
	for _, topic := range topics {
		if len(fresh) == maxFromRequest {
			break
		}
		if !t.creating[topic] {
			t.creating[topic] = true
			fresh = append(fresh, topic)
		}
	}
	t.mu.Unlock()
	if len(fresh) > 0 {
		go t.create(fresh, from)
	}
}

func (t *TopicCreator) create(topics []string, from *Origin) {
	resp, err := t.request(topics, from)
	t.mu.Lock()
	for _, topic := range topics {
		delete(t.creating, topic)
	}
	t.mu.Unlock()
	if err != nil {
		t.log.Warn("topics could not be created automatically", zap.Int("topics", len(topics)), zap.String("first", topics[0]), zap.Error(err))
		return
	}
	for i := range min(len(resp.Topics), maxLoggedAtOnce) {
		t.logOutcome(&resp.Topics[i])
	}
}

func (t *TopicCreator) request(topics []string, from *Origin) (*kmsg.CreateTopicsResponse, error) {
	specs := make([]kmsg.CreateTopicsRequestTopic, len(topics))
	for i, topic := range topics {
		specs[i] = t.specOf(topic)
	}
	return t.client.createTopics(specs, from)
}

// createTopics sends a CreateTopics request on behalf of a client, or as this broker if `from` is nil.
func (c *Client) createTopics(topics []kmsg.CreateTopicsRequestTopic, from *Origin) (*kmsg.CreateTopicsResponse, error) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.Topics = 7, topics
	req.TimeoutMillis = int32(c.o.RequestTimeout.Milliseconds())
	return ask[*kmsg.CreateTopicsResponse](c, req, from)
}

// ask waits at most request.timeout.ms for the controller's answer. With an origin, it sends the request as that client.
func ask[R kmsg.Response](c *Client, req kmsg.Request, from *Origin) (answer R, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), c.o.RequestTimeout)
	defer cancel()
	var resp kmsg.Response
	if from != nil {
		resp, err = c.ForwardAs(ctx, *from, req)
	} else {
		resp, err = c.Do(ctx, req)
	}
	if err != nil {
		return answer, err
	}
	answer, ok := resp.(R)
	if !ok {
		return answer, fmt.Errorf("the controller answered with %T", resp)
	}
	return answer, nil
}

func (t *TopicCreator) specOf(topic string) kmsg.CreateTopicsRequestTopic {
	s := t.spec(topic)
	out := kmsg.NewCreateTopicsRequestTopic()
	out.Topic, out.NumPartitions, out.ReplicationFactor = topic, s.Partitions, s.ReplicationFactor
	for _, name := range sortedKeys(s.Configs) {
		value := s.Configs[name]
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = name, &value
		out.Configs = append(out.Configs, c)
	}
	return out
}

// logOutcome logs why a topic could not be created. It logs the same reason only once, because clients
// ask several times a second.
func (t *TopicCreator) logOutcome(r *kmsg.CreateTopicsResponseTopic) {
	err := kerr.ErrorForCode(r.ErrorCode)
	reason := ""
	if err != nil && err != kerr.TopicAlreadyExists {
		reason = err.Error()
		if r.ErrorMessage != nil {
			reason = *r.ErrorMessage
		}
	}
	t.mu.Lock()
	changed := t.logged[r.Topic] != reason
	if reason == "" {
		delete(t.logged, r.Topic)
	} else if changed {
		if len(t.logged) == maxLogged {
			clear(t.logged)
		}
		t.logged[r.Topic] = reason
	}
	t.mu.Unlock()
	switch spec := t.spec(r.Topic); {
	case !changed:
	case reason == "":
		t.log.Info("topic was created after earlier failures", zap.String("topic", r.Topic))
	case err == kerr.InvalidReplicationFactor && strings.HasPrefix(r.Topic, "__"):
		t.log.Error(missingBrokers(r.Topic, spec, t.alive()))
	default:
		t.log.Warn("topic could not be created automatically", zap.String("topic", r.Topic), zap.Error(err), zap.String("reason", reason))
	}
}

// missingBrokers returns the log message for an internal topic whose replication factor is higher than
// the number of brokers. An example is Kafka's default of 3 in a cluster with one broker. Clients do
// not see this reason: their response only tells them to try again.
func missingBrokers(topic string, s configs.TopicSpec, alive int) string {
	return fmt.Sprintf("%s cannot be created and its clients wait indefinitely: %s=%d but %d broker(s) can take replicas; "+
		"start %d more, or set %s=%d and restart", topic, s.ReplicationKey, s.ReplicationFactor, alive,
		int(s.ReplicationFactor)-alive, s.ReplicationKey, max(alive, 1))
}
