package plan

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/apply/spec"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// temporaryKeys belong to a running reassignment, mirror or restore. They are neither exported nor pruned.
var temporaryKeys = []string{
	"leader.replication.throttled.replicas", "follower.replication.throttled.replicas", prop.GregorMirrorSource.Name(),
}

type resourceKind struct {
	noun string
	keys configs.Kind
	code kmsg.ConfigResourceType
}

var (
	topicKind = resourceKind{"topic", configs.Topic, kmsg.ConfigResourceTypeTopic}
	queueKind = resourceKind{"queue", configs.Group, kmsg.ConfigResourceTypeGroupConfig}
)

// resource is a topic or a queue.
type resource struct {
	kind    resourceKind
	name    string
	at      spec.Position
	present transfer.Settings
}

// effective returns the value that applies now, or nil if the cluster does not show the key.
func (r resource) effective(key string) *string {
	for _, values := range []map[string]string{r.present.Own, r.present.Inherited, r.present.Tuning} {
		if value, has := values[key]; has {
			return &value
		}
	}
	return nil
}

func (r resource) change(action, key string, next *string) Change {
	return Change{Action: action, Kind: r.kind.noun, Name: r.name, Key: key, Old: r.present.Own[key], New: *cmp.Or(next, new(""))}
}

func (e Edit) isEmpty() bool { return len(e.Set)+len(e.Remove) == 0 }

// planSettings compares only the resource's own values, so the brokers' defaults cause no drift.
func (p *planner) planSettings(r resource, wanted map[string]string) Edit {
	edit := Edit{r.at, config.Edit{Resource: config.Resource{Kind: r.kind.code, Name: r.name}, Set: map[string]string{}}}
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		old, isSet := r.present.Own[key]
		if isSet && old == wanted[key] { // also if only another release of Kafka accepts it
			continue
		}
		value := p.checkSetting(r, key, wanted[key])
		action := Add
		if isSet {
			if stored, _ := canonical(r.kind.keys, key, old); stored == value {
				continue
			}
			action = Alter
		}
		edit.Set[key] = value
		p.show(r.change(action, key, &value))
	}
	isInternal := r.kind == topicKind && admin.IsInternalTopic(r.name) // the brokers have set keys such as cleanup.policy
	isImplied := r.kind == topicKind && p.implied[r.name]
	if isInternal || isImplied || !p.prunes(Settings, r.name) {
		return edit
	}
	for _, key := range slices.Sorted(maps.Keys(r.present.Own)) {
		_, isDeclared := wanted[key]
		isNeededElsewhere := slices.Contains(temporaryKeys, key) || key == takesLettersKey || key == prop.GregorDeadLettersPrivate.Name()
		if !isDeclared && !isNeededElsewhere {
			edit.Remove = append(edit.Remove, key)
			p.show(r.change(Remove, key, nil))
		}
	}
	return edit
}

// checkSetting returns the value to send.
func (p *planner) checkSetting(r resource, key, text string) string {
	_, isKnown := configs.Lookup(r.kind.keys, key)
	value, err := canonical(r.kind.keys, key, text)
	switch {
	case !isKnown && r.effective(key) == nil:
		fix := cmp.Or(inMilliseconds(r.kind.keys, key, text), configs.Nearest(r.kind.keys, key),
			"a key of docs/reference/configuration.md")
		p.problems.Add(r.at.Of(key), "a %s has no setting %s: write %s", r.kind.noun, key, fix)
	case err != nil:
		p.problems.Add(r.at.Of(key), "%v", err)
	}
	return value
}

// inMilliseconds returns the setting that a key with another unit, or a key of the brokers, stands for. It may be "".
func inMilliseconds(kind configs.Kind, key, value string) string {
	units := map[string]string{".days": "d", ".hours": "h", ".minutes": "min", ".seconds": "s", ".ms": ""}
	suffix := key[max(strings.LastIndex(key, "."), 0):]
	unit, isTime := units[suffix]
	name := strings.TrimSuffix(strings.TrimPrefix(key, "log."), suffix) + ".ms"
	if _, isKnown := configs.Lookup(kind, name); !isTime || !isKnown {
		return ""
	}
	if n, err := strconv.Atoi(value); err == nil && n > 0 {
		value += unit
	}
	return `"` + name + ": " + value + `"`
}

// canonical returns a value as brokers show it, so that 7d equals 604800000, and .5 equals 0.5.
func canonical(kind configs.Kind, key, text string) (string, error) {
	def, isKnown := configs.Lookup(kind, key)
	if !isKnown {
		return strings.TrimSpace(text), nil
	}
	plain, err := config.PlainValue(key, text)
	if err != nil {
		return text, err
	}
	value, err := def.Parse(plain)
	if err != nil {
		return text, err
	}
	return configs.Format(value), nil
}
