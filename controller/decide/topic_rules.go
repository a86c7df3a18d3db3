package decide

import (
	"fmt"
	"maps"
	"math"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// topicRules has the values of gregor.topic.rules.* for one request. They judge only what the request changes, so a
// topic that is older than a rule keeps working.
type topicRules struct {
	env           *Env
	values        *configs.Values
	names, exempt *regexp.Regexp // nil if they are not set
	settings      []configs.SettingRule
}

func isTopicRule(key string) bool { return strings.HasPrefix(key, "gregor.topic.rules.") }

func rulesOf(e *Env) *topicRules {
	dynamic := maps.Clone(e.Image.Configs.Of(image.Resource{Type: image.BrokerResource}))
	maps.DeleteFunc(dynamic, func(key, _ string) bool { return !isTopicRule(key) })
	r := &topicRules{env: e, values: e.Config.Overlay(dynamic)} // it has only valid values, so the errors below are nil
	r.names, _ = configs.WholeNames(r.values.String(prop.GregorTopicRulesNamePattern))
	r.exempt, _ = configs.WholeNames(r.values.String(prop.GregorTopicRulesExemptPattern))
	for _, text := range r.values.List(prop.GregorTopicRulesSettings) {
		rule, _ := configs.ParseSettingRule(text)
		if rule.Key.Name != mirrorSourceKey { // a rule must not prevent a fence or a promotion
			r.settings = append(r.settings, rule)
		}
	}
	return r
}

// belongsToBrokers reports whether the brokers create a topic for their own state, with settings that they choose.
func belongsToBrokers(topic string) bool {
	return image.IsInternalTopic(topic) || topic == ids.RemoteMetadataTopic || topic == ids.SchemasTopic
}

func (r *topicRules) applyTo(topic string) bool {
	internal := belongsToBrokers(topic) || topic == r.values.String(prop.GregorAuditLogTopic)
	return !internal && (r.exempt == nil || !r.exempt.MatchString(topic))
}

// checkNew names all rules that a new topic breaks.
func (r *topicRules) checkNew(topic string, partitions []*image.Partition, settings map[string]string) *Error {
	errs := []*Error{r.checkName(topic), r.checkReplicas(topic, len(partitions[0].Replicas)), r.checkPartitions(topic, len(partitions))}
	for _, rule := range r.settings {
		errs = append(errs, r.checkValue(topic, rule, settings))
	}
	return joinViolations(errs)
}

func (r *topicRules) checkName(topic string) *Error {
	if r.names == nil || r.names.MatchString(topic) || !r.applyTo(topic) || extensions.IsQueueLetterTopic(topic) {
		return nil
	}
	key := prop.GregorTopicRulesNamePattern
	return errorf(kerr.PolicyViolation, "The name '%s' must match %s (%s).", topic, r.values.String(key), key)
}

func (r *topicRules) checkReplicas(topic string, n int) *Error {
	key := prop.GregorTopicRulesMinReplicas
	if fewest := int(r.values.Int(key)); n < fewest && r.applyTo(topic) {
		return errorf(kerr.PolicyViolation, "The topic needs at least %d replicas, not %d (%s).", fewest, n, key)
	}
	return nil
}

func (r *topicRules) checkPartitions(topic string, n int) *Error {
	key := prop.GregorTopicRulesMaxPartitions
	if most := int(r.values.Int(key)); n > most && r.applyTo(topic) {
		return errorf(kerr.PolicyViolation, "The topic may have at most %d partition(s), not %d (%s).", most, n, key)
	}
	return nil
}

// checkReassignment refuses to reduce a partition to too few replicas. A partition that has too few can still move, and
// its growth can be cancelled.
func (r *topicRules) checkReassignment(topic string, index int32, replicas []int32) *Error {
	t := r.env.Image.Topics.ByName(topic)
	if t == nil || t.Partition(index) == nil || len(replicas) == 0 {
		return nil
	}
	if p := t.Partition(index); len(replicas) >= len(p.Replicas)-len(p.Removing) {
		return nil
	}
	return r.checkReplicas(topic, len(replicas))
}

// checkChange checks the settings of a topic whose values change. A removed key changes to its default.
func (r *topicRules) checkChange(res image.Resource, before, after map[string]string) *Error {
	if res.Type != image.TopicResource || r.endsRestore(before) {
		return nil
	}
	var errs []*Error
	for _, rule := range r.settings {
		if configs.Format(r.valueOf(rule.Key, before)) != configs.Format(r.valueOf(rule.Key, after)) {
			errs = append(errs, r.checkValue(res.Name, rule, after))
		}
	}
	return joinViolations(errs)
}

// endsRestore reports whether gregor restore gives a topic its saved settings. Until then the topic refuses producers.
func (r *topicRules) endsRestore(before map[string]string) bool {
	isRestoring := before[mirrorSourceKey] == extensions.FromBackup || before[prop.MaxMessageBytes.Name()] == "0"
	return isRestoring && r.env.MayRestore != nil && r.env.MayRestore()
}

func (r *topicRules) checkValue(topic string, rule configs.SettingRule, settings map[string]string) *Error {
	value := r.valueOf(rule.Key, settings)
	if rule.Allows(value) || !r.applyTo(topic) {
		return nil
	}
	shown := "'" + configs.Format(value) + "'"
	if _, set := settings[rule.Key.Name]; !set {
		shown = "the default " + shown
	}
	return errorf(kerr.PolicyViolation, "Set %s to %s, not %s (%s).", rule.Key.Name, rule.Allowed, shown, prop.GregorTopicRulesSettings)
}

// valueOf returns the value that a key has for a topic with these settings, or nil if it has no valid one.
func (r *topicRules) valueOf(key *configs.Def, settings map[string]string) any {
	raw, _ := r.env.topicValue(key, settings)
	if raw == nil {
		return nil
	}
	if key.Name == prop.RetentionMs.Name() && strings.HasPrefix(strings.TrimSpace(*raw), "-") { // log.retention.hours=-1 was multiplied
		return int64(-1)
	}
	value, err := key.Parse(*raw)
	if err != nil {
		return nil
	}
	const sameAsTotal = int64(-2)
	if total, local := strings.CutPrefix(key.Name, "local."); local && value == sameAsTotal {
		return r.valueOf(definition(image.TopicResource, total), settings)
	}
	return value
}

// joinViolations returns one error with the messages of the errors that are not nil.
func joinViolations(errs []*Error) (all *Error) {
	for _, err := range errs {
		if all == nil {
			all = err
		} else if err != nil {
			all.Message += " " + err.Message
		}
	}
	return all
}

// checkRuleSetting refuses a new value of a rule that would have no effect.
func checkRuleSetting(e *Env, res image.Resource, s setting) *Error {
	if res.Type != image.BrokerResource || s.value == nil || !isTopicRule(s.name) {
		return nil
	}
	key := definition(res.Type, s.name)
	switch id := apacheKafkaVoter(e); {
	case key == nil:
		return errorf(kerr.InvalidConfig, "%s is not a topic rule: the keys end with name.pattern, min.replicas, max.partitions, settings and exempt.pattern.", s.name)
	case res.Name != "":
		return errorf(kerr.InvalidConfig, "%s applies to the whole cluster: set it for all brokers.", s.name)
	case id != ids.NoNode:
		return errorf(kerr.InvalidConfig, "%s cannot be set, because controller %d is Apache Kafka and would ignore it: restart it with gregor.", s.name, id)
	}
	if _, err := key.Parse(*s.value); err != nil { // no broker has checked a request that was sent to the controller
		return errorf(kerr.InvalidConfig, "%v", err)
	}
	return nil
}

func (r *topicRules) exist() bool {
	return r.names != nil || len(r.settings) > 0 || r.values.Int(prop.GregorTopicRulesMinReplicas) > 1 || r.values.Int(prop.GregorTopicRulesMaxPartitions) < math.MaxInt32
}

// WarnOfIgnoredRules covers what checkRuleSetting cannot refuse: rules in server.properties, and a voter that comes later.
func WarnOfIgnoredRules(e *Env) (d Decision, more bool) {
	if id := apacheKafkaVoter(e); id != ids.NoNode && rulesOf(e).exist() {
		d.Warning = fmt.Sprintf("Controller %d is Apache Kafka, and will ignore gregor.topic.rules.* if it becomes active: restart it with gregor.", id)
	}
	return d, false
}
