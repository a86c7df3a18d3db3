package forward

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// Extension raises the times for which one changelog keeps its records.
type Extension = kmsg.IncrementalAlterConfigsRequestResource

// retentionKeys are the settings with which Kafka Streams keeps the windows of a store, and the history of a versioned store.
var retentionKeys = []prop.Long{prop.RetentionMs, prop.MinCompactionLagMs}

// ExtensionOf returns the change with which an existing changelog keeps the windows or the history of its store. It
// shortens no time of `current`. The controller does not compare again, so the change replaces one that is made meanwhile.
func ExtensionOf(changelog kmsg.TopicInfo, current *configs.Values) (e Extension, isNeeded bool) {
	e = Extension{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: changelog.Topic}
	for _, c := range changelog.Configs {
		i := slices.IndexFunc(retentionKeys, func(key prop.Long) bool { return key.Name() == c.Key })
		if i < 0 {
			continue
		}
		keptMs := current.Long(retentionKeys[i])
		wantedMs := current.Overlay(map[string]string{c.Key: c.Value}).Long(retentionKeys[i])
		if keptMs >= 0 && (wantedMs < 0 || wantedMs > keptMs) {
			e.Configs = append(e.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c.Key, Value: &c.Value})
		}
	}
	return e, len(e.Configs) > 0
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
	for part := range slices.Chunk(extensions, maxRecords/len(retentionKeys)) {
		unchanged, err := t.extend(part, from)
		if err == nil {
			continue
		}
		var needed []string
		for _, e := range unchanged[:min(len(unchanged), maxLoggedAtOnce)] {
			for _, c := range e.Configs {
				needed = append(needed, e.ResourceName+" "+c.Name+"="+strings.TrimSpace(*c.Value))
			}
		}
		t.log.Warn("Changelogs keep records for less time than their stores need, and were not changed; set these values. The application needs ALTER_CONFIGS to do that when it starts",
			zap.String("group", group), zap.Int("count", len(unchanged)), zap.Strings("needed", needed), zap.Error(err))
	}
}

// extend returns the changes that were not made, and the first cause.
func (t *InternalTopics) extend(extensions []Extension, from Origin) (unchanged []Extension, cause error) {
	req := &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: extensions}
	answer, err := ask[*kmsg.IncrementalAlterConfigsResponse](t.client, req, &from)
	if err != nil {
		return extensions, err
	}
	refused := map[string]bool{}
	for _, r := range answer.Resources {
		if r.ErrorCode == 0 {
			continue
		}
		refused[r.ResourceName] = true
		refusal := kerr.ErrorForCode(r.ErrorCode)
		if r.ErrorMessage != nil {
			refusal = fmt.Errorf("%w %.*s", refusal, maxReason, *r.ErrorMessage)
		}
		cause = cmp.Or(cause, refusal)
	}
	return slices.DeleteFunc(slices.Clone(extensions), func(e Extension) bool { return !refused[e.ResourceName] }), cause
}
