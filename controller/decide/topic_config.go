package decide

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// Numbers of the Kafka protocol for the source of a configuration value.
const (
	sourceTopic         int8 = 1
	sourceBroker        int8 = 2
	sourceBrokerDefault int8 = 3
	sourceStatic        int8 = 4
	sourceDefault       int8 = 5
)

var (
	minISRKey          = prop.MinInsyncReplicas.Name()
	uncleanElectionKey = prop.UncleanLeaderElectionEnable.Name()
)

// topicValue returns the value of a topic's key and its source. It uses the first value that it finds
// in this order: the topic's own configuration, the dynamic configuration of this node, the dynamic
// configuration of all brokers, the static configuration, the default. In broker configurations a key
// can have several names. If several of these names have a value, the first name is used. If the
// default is null, the returned value is nil.
func (e *Env) topicValue(def *configs.Def, overrides map[string]string) (value *string, source int8) {
	if v, ok := overrides[def.Name]; ok {
		return &v, sourceTopic
	}
	node := e.Image.Configs.Of(image.Resource{Type: image.BrokerResource, Name: strconv.Itoa(int(e.ID))})
	all := e.Image.Configs.Of(image.Resource{Type: image.BrokerResource})
	for _, layer := range []struct {
		get    func(string) (string, bool)
		source int8
	}{{lookup(node), sourceBroker}, {lookup(all), sourceBrokerDefault}, {e.Config.Raw, sourceStatic}} {
		for _, s := range def.Synonyms {
			if raw, ok := layer.get(s.Name); ok {
				return convertUnit(raw, s.UnitFactor), layer.source
			}
		}
	}
	return def.Default, sourceDefault
}

func lookup(m map[string]string) func(string) (string, bool) {
	return func(k string) (string, bool) {
		v, ok := m[k]
		return v, ok
	}
}

// convertUnit converts a value in hours or minutes to milliseconds.
func convertUnit(raw string, perUnit int64) *string {
	if perUnit > 1 {
		if n, err := strconv.ParseInt(strings.TrimSpace(raw), 10, 64); err == nil {
			raw = strconv.FormatInt(n*perUnit, 10)
		}
	}
	return &raw
}

func (e *Env) topicConfig(topic, key string) string {
	def, ok := configs.Lookup(configs.Topic, key)
	if !ok {
		return ""
	}
	v, _ := e.topicValue(def, e.Image.Configs.Topic(topic))
	if v == nil {
		return ""
	}
	return strings.TrimSpace(*v)
}

// electionOf returns the kind of election for a partition that has lost its leader: unclean if the
// topic's configuration allows unclean elections, and online if not.
func (e *Env) electionOf(topic string) election {
	if strings.EqualFold(e.topicConfig(topic, uncleanElectionKey), "true") {
		return unclean
	}
	return online
}

// minISR returns min.insync.replicas of a topic. Its partitions may have different numbers of replicas, so each
// caps the value by its own (KAFKA-21266).
func (e *Env) minISR(t *image.Topic) int {
	n, err := strconv.Atoi(e.topicConfig(t.Name, minISRKey))
	if err != nil || n < 1 {
		n = 1
	}
	return n
}

// staticMinISR returns min.insync.replicas of this node's static configuration.
func (n *Node) staticMinISR() string { return strconv.Itoa(int(n.Config.Int(prop.MinInsyncReplicas))) }

// ownDynamicValue returns the value that the metadata has for this node or else for all brokers, or "".
func (e *Env) ownDynamicValue(key string) string {
	of := func(node string) string {
		return strings.TrimSpace(e.Image.Configs.Of(image.Resource{Type: image.BrokerResource, Name: node})[key])
	}
	return cmp.Or(of(strconv.Itoa(int(e.ID))), of(""))
}
