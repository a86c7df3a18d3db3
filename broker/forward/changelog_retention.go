package forward

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// Extension raises the times for which one changelog keeps its records.
type Extension = kmsg.IncrementalAlterConfigsRequestResource

// ExtensionOf returns the change with which an existing changelog keeps the windows or the history of its store. It
// shortens no time. A topic that sets no retention.ms was not created for windows, so that key stays unset.
func ExtensionOf(changelog kmsg.TopicInfo, current map[string]string, defaultLagMs int64) (e Extension, isNeeded bool) {
	e = Extension{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: changelog.Topic}
	for _, c := range changelog.Configs {
		var kept string
		switch c.Key {
		case prop.RetentionMs.Name():
			kept = current[c.Key]
		case prop.MinCompactionLagMs.Name():
			kept = cmp.Or(current[c.Key], strconv.FormatInt(defaultLagMs, 10))
		}
		if isLonger(c.Value, kept) {
			e.Configs = append(e.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c.Key, Value: &c.Value})
		}
	}
	return e, len(e.Configs) > 0
}

// isLonger is false unless both values are times.
func isLonger(wanted, kept string) bool {
	wantedMs, wantedErr := parseRetention(wanted)
	keptMs, keptErr := parseRetention(kept)
	return wantedErr == nil && keptErr == nil && wantedMs > keptMs
}

func parseRetention(value string) (ms int64, err error) {
	ms, err = strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	if ms == -1 {
		return math.MaxInt64, nil
	}
	return ms, err
}

// Extend starts to send the changes as the member, and returns at once. All members of a group name the same changelogs,
// so it skips those that wait for the controller. The next join repeats a change that has failed or was skipped.
func (t *InternalTopics) Extend(group string, extensions []Extension, from Origin) {
	var due []Extension
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range extensions {
		if !t.extending[e.ResourceName] && len(t.extending) < maxAttempts {
			t.extending[e.ResourceName] = true
			due = append(due, e)
		}
	}
	if len(due) == 0 {
		return
	}
	go func() {
		t.extendInParts(group, due, from)
		t.mu.Lock()
		defer t.mu.Unlock()
		for _, e := range due {
			delete(t.extending, e.ResourceName)
		}
	}()
}

func (t *InternalTopics) extendInParts(group string, extensions []Extension, from Origin) {
	const keysPerTopic = 2
	for part := range slices.Chunk(extensions, maxRecords/keysPerTopic) {
		codes, err := t.extend(part, from)
		var needed []string
		for _, e := range part {
			refusal := kerr.ErrorForCode(codes[e.ResourceName])
			if codes == nil || refusal != nil {
				err = cmp.Or(err, refusal)
				needed = append(needed, e.ResourceName+" "+e.Configs[0].Name+"="+strings.TrimSpace(*e.Configs[0].Value))
			}
		}
		if err != nil {
			t.log.Warn("Changelogs keep records for less time than their stores need, and were not changed; set these values, or grant the application ALTER_CONFIGS and restart it",
				zap.String("group", group), zap.Int("count", len(needed)), zap.Strings("needed", needed[:min(len(needed), maxLoggedAtOnce)]), zap.Error(err))
		}
	}
}

// extend returns the error code of each topic, or nil and the error of the request.
func (t *InternalTopics) extend(extensions []Extension, from Origin) (codes map[string]int16, _ error) {
	req := &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: extensions}
	answer, err := ask[*kmsg.IncrementalAlterConfigsResponse](t.client, req, &from)
	if err != nil {
		return nil, err
	}
	codes = map[string]int16{}
	for _, r := range answer.Resources {
		codes[r.ResourceName] = r.ErrorCode
	}
	return codes, nil
}
