package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
)

// How says how the controller handles a change.
type How struct {
	ValidateOnly bool
	Timeout      time.Duration // 0 means 15 s
}

func (h How) timeoutMs() int32 { return int32(cmp.Or(h.Timeout, 15*time.Second).Milliseconds()) }

// Spec describes a new topic. -1 partitions or replicas mean the controller's defaults.
func Spec(name string, partitions int32, replicas int16, configs map[string]*string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: replicas}
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: configs[key]})
	}
	return t
}

// Create creates a topic. The controller's answer is also returned with its error.
func Create(ctx context.Context, to kmsg.Requestor, spec kmsg.CreateTopicsRequestTopic, how How) (none kmsg.CreateTopicsResponseTopic, _ error) {
	answers, err := CreateAll(ctx, to, []kmsg.CreateTopicsRequestTopic{spec}, how)
	if err != nil || len(answers) != 1 {
		return none, cmp.Or(err, admin.ErrNoAnswer)
	}
	return answers[0], admin.NewError(answers[0].ErrorCode, answers[0].ErrorMessage)
}

// CreateAll creates topics with one request. Each answer has its own error code.
func CreateAll(ctx context.Context, to kmsg.Requestor, specs []kmsg.CreateTopicsRequestTopic, how How) ([]kmsg.CreateTopicsResponseTopic, error) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics, req.ValidateOnly, req.TimeoutMillis = specs, how.ValidateOnly, how.timeoutMs()
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	return resp.Topics, nil
}

// maxAddedPartitions is the controller's limit for one request. Beyond it, the response has no message.
const maxAddedPartitions = 10_000

// Grow adds partitions to a topic until it has `count`.
func Grow(ctx context.Context, to kmsg.Requestor, name string, count int32, how How) error {
	results, err := GrowAll(ctx, to, []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: count}}, how)
	return cmp.Or(err, admin.ResultOf(results, name))
}

// GrowAll adds partitions to topics with one request, and returns the results by name.
func GrowAll(ctx context.Context, to kmsg.Requestor, topics []kmsg.CreatePartitionsRequestTopic, how How) (map[string]error, error) {
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.Topics, req.ValidateOnly, req.TimeoutMillis = topics, how.ValidateOnly, how.timeoutMs()
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	results := map[string]error{}
	for _, t := range resp.Topics {
		results[t.Topic] = admin.NewError(t.ErrorCode, t.ErrorMessage)
	}
	for _, t := range topics {
		if t.Count > maxAddedPartitions && errors.Is(results[t.Topic], kerr.UnknownServerError) {
			results[t.Topic] = &admin.Error{Err: kerr.InvalidPartitions, Message: fmt.Sprintf("One change can add at most %s partitions.", human.Grouped(maxAddedPartitions))}
		}
	}
	return results, nil
}
