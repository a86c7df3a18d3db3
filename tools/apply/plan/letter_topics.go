package plan

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/apply/spec"
)

var (
	letterTopicKey  = prop.ErrorsDeadletterqueueTopicName.Name()
	takesLettersKey = prop.ErrorsDeadletterqueueGroupEnable.Name()
	maxBytesKey     = prop.MaxMessageBytes.Name()
)

// addLetterTopics declares each dead-letter topic as gregor share create leaves it.
func (p *planner) addLetterTopics() {
	f := p.file
	p.implied = map[string]bool{}
	indexOf := map[string]int{}
	for i, t := range f.Topics {
		indexOf[t.Name] = i
	}
	limitOf := func(name string) string {
		if i, isDeclared := indexOf[name]; isDeclared {
			return p.maxMessageBytes(f.Topics[i])
		}
		return p.maxMessageBytes(spec.Topic{Name: name})
	}
	var names []string
	sourceLimits := map[string][]string{}
	for _, q := range f.Queues {
		name := q.Config[letterTopicKey]
		if name == "" {
			continue
		}
		if _, isDeclared := indexOf[name]; !isDeclared {
			indexOf[name] = len(f.Topics)
			f.Topics = append(f.Topics, spec.Topic{At: q.At.Of(letterTopicKey), Name: name})
			p.implied[name] = true
		}
		p.checkLetterTopic(q, f.Topics[indexOf[name]])
		if sourceLimits[name] == nil {
			names = append(names, name)
		}
		for _, source := range q.Topics {
			sourceLimits[name] = append(sourceLimits[name], limitOf(source))
		}
	}
	for _, name := range names {
		p.completeLetterTopic(&f.Topics[indexOf[name]], sourceLimits[name])
	}
}

// completeLetterTopic adds the settings that the file leaves out. An existing topic keeps its size.
func (p *planner) completeLetterTopic(t *spec.Topic, sourceLimits []string) {
	choices := share.LetterTopicChoices(sourceLimits)
	settings := choices[0]
	needed := settings[maxBytesKey]
	if present, exists := p.state.Topics[t.Name]; exists {
		kept := maps.Clone(present.Own) // declaring these values protects them from pruning
		maps.DeleteFunc(kept, func(key, _ string) bool { return settings[key] == "" })
		settings = map[string]string{}
		maps.Copy(settings, kept)
		settings[takesLettersKey] = "true"
	} else {
		rejections := p.state.RejectedLetterTopics[t.Name]
		settings = choices[rejections]
		if rejections+1 < len(choices) {
			p.NegotiableTopics = append(p.NegotiableTopics, t.Name)
		}
		if rejections > 0 {
			p.warn(t.At.Sprintf("%s", share.SmallLetterTopicWarning(t.Name)))
		}
	}
	maps.Copy(settings, t.Config)
	t.Config = settings
	limit, unknown := strconv.Atoi(p.maxMessageBytes(*t))
	exceedsLimit := func(text string) bool {
		n, _ := strconv.Atoi(text) // an unknown size counts as 0
		return n > limit
	}
	if unknown == nil && slices.ContainsFunc(sourceLimits, exceedsLimit) {
		p.warn(t.At.Sprintf(`the dead letter of a large job does not fit: declare the topic %s with "%s: %s"`,
			t.Name, maxBytesKey, needed))
	}
}

// maxMessageBytes returns the limit that a topic has after the plan, or "" if it is not known.
func (p *planner) maxMessageBytes(t spec.Topic) string {
	present := p.state.Topics[t.Name]
	text := cmp.Or(t.Config[maxBytesKey], present.Own[maxBytesKey], t.Defaults[maxBytesKey],
		present.Inherited[maxBytesKey], p.state.TopicDefaults[maxBytesKey])
	value, _ := canonical(configs.Topic, maxBytesKey, text) // the topic reports the error
	return value
}

// checkLetterTopic only warns about a queue that already has this topic, and begins to read nothing.
func (p *planner) checkLetterTopic(q spec.Queue, t spec.Topic) {
	present := p.state.Queues[q.Name]
	problem := p.letterTopicProblem(q, t, present.Own[letterTopicKey] != t.Name)
	if problem == "" {
		return
	}
	isNew := func(topic string) bool { return !slices.Contains(present.Topics, topic) }
	if present.Own[letterTopicKey] != t.Name || slices.ContainsFunc(q.Topics, isNew) {
		p.problems.Add(q.At.Of(letterTopicKey), "%s", problem)
	} else {
		p.warn(q.At.Of(letterTopicKey).Sprintf("%s", problem))
	}
}

// letterTopicProblem returns why the queue cannot use this dead-letter topic, or "".
func (p *planner) letterTopicProblem(q spec.Queue, t spec.Topic, isNew bool) string {
	present, exists := p.state.Topics[t.Name]
	takesLetters, _ := canonical(configs.Topic, takesLettersKey, cmp.Or(t.Config[takesLettersKey], "true"))
	isDefault := share.IsDefaultLetterTopic(t.Name, q.Name, q.Topics)
	isForeign := exists && p.implied[t.Name] && !strings.EqualFold(present.Own[takesLettersKey], "true")
	policyKey := prop.CleanupPolicy.Name()
	policy := cmp.Or(t.Config[policyKey], present.Own[policyKey], present.Inherited[policyKey])
	switch {
	case slices.Contains(q.Topics, t.Name), isNew && slices.Contains(p.state.Queues[q.Name].Topics, t.Name):
		return "the queue reads its dead-letter topic " + t.Name + ": name another one"
	case !strings.EqualFold(takesLetters, "true"), isNew && isDefault && isForeign:
		return t.Name + ` is not a dead-letter topic: declare it with "` + takesLettersKey + `: true"`
	}
	if err := cmp.Or(p.state.Support.CheckLetterTopic(t.Name), configs.CheckLetterTopicPolicy(t.Name, policy)); err != nil {
		return err.Error()
	}
	return ""
}

// LetterTopicHint returns the alternatives to a dead-letter topic that the user may not read or create.
func LetterTopicHint(f *spec.File, topic string) string {
	for _, q := range f.Queues {
		if q.Config[letterTopicKey] == topic {
			return " (the dead-letter topic of " + q.Name + "; its " + letterTopicKey + " can name another one, or none)"
		}
	}
	return ""
}
