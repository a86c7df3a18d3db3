package plan

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/apply/spec"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// addTopicDefaults declares for each topic those of its file's defaults that the brokers would not give it.
// The rules are those of a restore, so the brokers keep a safer min.insync.replicas.
func (p *planner) addTopicDefaults() {
	isNoted := map[string]bool{}
	for i := range p.file.Topics {
		t := &p.file.Topics[i]
		if len(t.Defaults) == 0 || admin.IsInternalTopic(t.Name) {
			continue
		}
		brokers := p.state.TopicDefaults
		if present, exists := p.state.Topics[t.Name]; exists {
			brokers = present.Inherited
		}
		differing := transfer.Settings{Inherited: p.differingDefaults(*t, brokers)}
		settings, notes := transfer.Destination{Defaults: brokers}.Translate(differing)
		for _, note := range slices.DeleteFunc(notes, func(note string) bool { return isNoted[note] }) {
			isNoted[note] = true
			p.warn("topicDefaults: " + note)
		}
		maps.Copy(settings, t.Config)
		t.Config = settings
	}
}

// differingDefaults leaves out a key that the topic sets itself, unless that value is going to be pruned.
func (p *planner) differingDefaults(t spec.Topic, brokers map[string]string) map[string]string {
	out := map[string]string{}
	for key, text := range t.Defaults {
		_, isDeclared := t.Config[key]
		_, isOwn := p.state.Topics[t.Name].Own[key]
		keepsOwn := isOwn && !p.prunes(Settings, t.Name)
		usual, isKnown := brokers[key]
		usual, _ = canonical(configs.Topic, key, usual)
		value, _ := canonical(configs.Topic, key, text) // package spec has checked it
		if isUsual := isKnown && usual == value; !isDeclared && !keepsOwn && !isUsual {
			out[key] = value
		}
	}
	return out
}
