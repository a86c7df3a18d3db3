package forward

import (
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// retentionKeys are the settings with which Kafka Streams keeps the windows of a store, and the history of a versioned store.
var retentionKeys = []string{prop.RetentionMs.Name(), prop.MinCompactionLagMs.Name()}

// Extension changes the settings of one changelog.
type Extension = kmsg.IncrementalAlterConfigsRequestResource

// ExtensionOf returns the change with which an existing changelog keeps its records as long as a topology needs them.
// It shortens no time, and leaves alone a key that the topic does not set.
func ExtensionOf(wanted kmsg.CreateTopicsRequestTopic, current map[string]string) (e Extension, isNeeded bool) {
	e = Extension{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: wanted.Topic}
	for _, c := range wanted.Configs {
		if slices.Contains(retentionKeys, c.Name) && c.Value != nil && isLonger(*c.Value, current[c.Name]) {
			e.Configs = append(e.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c.Name, Value: c.Value})
		}
	}
	return e, len(e.Configs) > 0
}

// isLonger is false unless both values are times.
func isLonger(wanted, current string) bool {
	wantedMs, wantedErr := parseRetention(wanted)
	currentMs, currentErr := parseRetention(current)
	return wantedErr == nil && currentErr == nil && wantedMs > currentMs
}

func parseRetention(value string) (ms int64, err error) {
	ms, err = strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	if ms == -1 {
		return math.MaxInt64, nil
	}
	return ms, err
}

// Extend sends the changes as the member, and waits for the controller's answer.
func (t *InternalTopics) Extend(extensions []Extension, from Origin) {
	for part := range slices.Chunk(extensions, maxRecords/len(retentionKeys)) {
		if topic, err := t.extend(part, from); err != nil {
			t.log.Warn("changelog of a streams group keeps records for less time than its topology needs; raise its retention.ms or min.compaction.lag.ms",
				zap.String("topic", topic), zap.Error(err))
		}
	}
}

// extend returns the first topic that was not changed, with the cause.
func (t *InternalTopics) extend(extensions []Extension, from Origin) (topic string, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), t.client.o.RequestTimeout)
	defer cancel()
	resp, err := t.client.ForwardAs(ctx, from, &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: extensions})
	if err != nil {
		return extensions[0].ResourceName, err
	}
	answer, ok := resp.(*kmsg.IncrementalAlterConfigsResponse)
	if !ok {
		return extensions[0].ResourceName, errors.New("the controller sent an unexpected response")
	}
	for _, r := range answer.Resources {
		if r.ErrorCode != 0 {
			return r.ResourceName, kerr.ErrorForCode(r.ErrorCode)
		}
	}
	return "", nil
}
