package decide

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/hold"
)

// PlaceHolds handles a broker's IncrementalAlterConfigs with extensions.PlaceHoldsTag. A late or repeated request is
// harmless, because a hold keeps only the jobs that its queue has not finished.
func PlaceHolds(e *Env, req *kmsg.IncrementalAlterConfigsRequest) (Decision, error) {
	asked, isValid := extensions.PlaceHoldsTag.Get(&req.UnknownTags)
	if !isValid || len(asked.Topics) >= MaxRecords {
		return Decision{}, errorf(kerr.InvalidRequest, "The holds are malformed, or too many.")
	}
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	extensions.PlaceHoldsTag.Set(&resp.UnknownTags, extensions.HoldRequest{})
	d := Decision{Atomic: true, Reply: resp}
	queue := image.Resource{Type: image.GroupResource, Name: asked.Queue}
	own := e.Image.Configs.Of(queue)
	if !configs.IsQueue(own) {
		return d, nil
	}
	rules, isOld := rulesOf(e), configs.IsUnmarkedQueue(own)
	byID, byName := map[ids.TopicID]bool{}, map[string]image.Hold{}
	for _, h := range e.Image.Configs.HoldsOf(asked.Queue) {
		byID[h.TopicID], byName[h.Topic] = true, h
	}
	for _, id := range asked.Topics {
		if byID[id] {
			continue
		}
		h := image.Hold{Queue: asked.Queue, TopicID: id, Topic: e.Image.NameOf(id), LimitMs: hold.NoLimit}
		if inherited, exists := byName[h.Topic]; exists {
			h.LimitMs = inherited.LimitMs
		} else if !isOld && e.Image.Configs.MirrorSource(h.Topic) == "" { // a rule judges only new holds, not migrated or copied ones
			h.LimitMs = rules.holdLimit(h.Topic)
		}
		if h.Topic != "" {
			d.add(h.Record(), 0)
		}
	}
	if asked.Migrates && isOld {
		d.add(&records.ConfigRecord{ResourceType: queue.Type, ResourceName: queue.Name, Name: queueMarkerKey, Value: new("true")}, 0)
	}
	return d, nil
}

// holdLimit returns the highest age that a new hold may have. Without a rule for holds, that for retention.ms applies.
func (r *topicRules) holdLimit(topic string) int64 {
	limits := map[string]int64{}
	for _, rule := range r.settings {
		highest, hasEnd := rule.Highest().(int64)
		if !hasEnd {
			highest = hold.NoLimit
		}
		if other, exists := limits[rule.Key.Name]; exists {
			highest = hold.Stricter(highest, other)
		}
		limits[rule.Key.Name] = highest
	}
	for _, key := range []string{prop.GregorRetentionHoldMs.Name(), prop.RetentionMs.Name()} {
		if limit, exists := limits[key]; exists && r.applyTo(topic) {
			return max(limit, hold.NoLimit)
		}
	}
	return hold.NoLimit
}

// limitLetters stores the limit of the rules when a topic begins to take dead letters.
func (r *topicRules) limitLetters(d *Decision, id ids.TopicID, topic string, before, after map[string]string) {
	if image.TakesLetters(before) || !image.TakesLetters(after) {
		return
	}
	if limit := r.holdLimit(topic); limit != hold.NoLimit {
		d.add(image.Hold{TopicID: id, Topic: topic, LimitMs: limit}.Record(), 0)
	}
}

// UpdateHolds removes the holds that can no longer apply, follows renamed and recreated topics, and raises the limits
// that the rules have raised. A stricter rule changes no hold, because it would delete records without a request.
func UpdateHolds(e *Env) (d Decision, more bool) {
	all := e.Image.Configs.Holds()
	if len(all) == 0 {
		return d, false
	}
	type key struct {
		queue string
		topic ids.TopicID
	}
	stored := map[key]bool{}
	for _, h := range all {
		stored[key{h.Queue, h.TopicID}] = true
	}
	rules := rulesOf(e)
	for _, old := range all {
		if len(d.Records) >= MaxRecords-1 {
			return d, true
		}
		h, name := old, e.Image.NameOf(old.TopicID)
		if name != "" {
			h.Topic = name
		}
		if limit := rules.holdLimit(h.Topic); hold.Stricter(h.LimitMs, limit) != limit {
			h.LimitMs = limit
		}
		if !e.isHoldInUse(h) {
			d.add(h.Removal(), 0)
			continue
		}
		successor := e.Image.Topics.ByName(h.Topic)
		if successor != nil && h.Queue != "" && !stored[key{h.Queue, successor.ID}] {
			stored[key{h.Queue, successor.ID}] = true
			d.add(image.Hold{Queue: h.Queue, TopicID: successor.ID, Topic: h.Topic, LimitMs: h.LimitMs}.Record(), 0)
		}
		if successor != nil && name == "" {
			d.add(h.Removal(), 0)
		} else if h != old {
			d.add(h.Record(), 0)
		}
	}
	return d, false
}

// isHoldInUse keeps the hold of a queue whose topic is gone, because the queue starts that topic again when it is created.
func (e *Env) isHoldInUse(h image.Hold) bool {
	if h.Queue != "" {
		return configs.IsQueue(e.Image.Configs.Of(image.Resource{Type: image.GroupResource, Name: h.Queue}))
	}
	if t := e.Image.Topics.ByID(h.TopicID); t != nil {
		return image.TakesLetters(e.Image.Configs.Topic(t.Name))
	}
	return e.Image.Deleted(h.TopicID) != nil
}
