package admin

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// ByTopic groups partitions as requests list them. Topics and partitions are sorted, and occur once.
func ByTopic[P ~struct {
	Topic     string
	Partition int32
}](partitions []P) iter.Seq2[string, []int32] {
	numbers := map[string][]int32{}
	for _, p := range partitions {
		tp := ids.TopicPartition(p)
		numbers[tp.Topic] = append(numbers[tp.Topic], tp.Partition)
	}
	return func(yield func(string, []int32) bool) {
		for _, topic := range slices.Sorted(maps.Keys(numbers)) {
			slices.Sort(numbers[topic])
			if !yield(topic, slices.Compact(numbers[topic])) {
				return
			}
		}
	}
}

// EachShard sends the parts of a request to the brokers that are responsible for them. It calls `answered` for each
// response, and `failed` for each part without one. kadm instead drops these parts, and a whole response if one entry
// of it is not authorized. EachShard waits for a coordinator: the first request for a group in a new cluster creates
// the coordinators' topic, and the client does not repeat it.
func EachShard[Req kmsg.Request, Resp kmsg.Response](ctx context.Context, cl *kgo.Client, req Req, answered func(kgo.BrokerMetadata, Resp), failed func(Req, error)) {
	for parts, end := []Req{req}, time.Now().Add(coordinatorLimit); len(parts) > 0; parts = parts[1:] {
		for _, shard := range cl.RequestSharded(ctx, parts[0]) {
			switch {
			case shard.Err == nil:
				answered(shard.Meta, shard.Resp.(Resp))
			case errors.Is(shard.Err, kerr.CoordinatorNotAvailable) && time.Now().Before(end) && sleep.For(ctx, RetryDelay):
				parts = append(parts, shard.Req.(Req))
			default:
				failed(shard.Req.(Req), shard.Err)
			}
		}
	}
}

// FetchSender returns the function Send of a logread.Reader that may fetch topics without ids. kgo alone would take the
// broker's highest version, which may have no names.
func FetchSender(broker kmsg.Requestor) func(context.Context, kmsg.Request) (kmsg.Response, error) {
	return func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		if fetch, ok := req.(*kmsg.FetchRequest); ok && fetch.Version <= lastFetchByName {
			req = fetchByName{fetch}
		}
		return broker.Request(ctx, req)
	}
}

// lastFetchByName is the last version of Fetch with the names of topics.
const lastFetchByName = 12

// fetchByName is a Fetch to which kgo gives no later version.
type fetchByName struct{ *kmsg.FetchRequest }

func (fetchByName) MaxVersion() int16 { return lastFetchByName }

// RetryDelay is the pause before a request to a coordinator is repeated.
const RetryDelay = 100 * time.Millisecond

// ResultOf returns the error that a response has for a key, or an error if the response lacks the key.
func ResultOf[K comparable](results map[K]error, key K) error {
	if err, ok := results[key]; ok {
		return err
	}
	return ErrNoAnswer
}

// TagsPerRequest is the most private tags on the topics, partitions or groups of a request. It leaves room for tags on
// the request itself.
const TagsPerRequest = frame.MaxUnknownTags - 24
