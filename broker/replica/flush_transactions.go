package replica

import (
	"math"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A power cut must not keep the flushed records of a transaction and lose its state: the transaction would hang, or the
// producer's next commit would cover it. So the coordinators' topics are flushed too while any topic asks for flushes. Each broker
// decides this from the metadata, because followers must flush as their leader does.

var coordinatorTopics = []string{ids.TransactionsTopic, ids.OffsetsTopic, ids.ShareStateTopic}

// topicConfig resolves the configuration of a topic.
func (m *Manager) topicConfig(name string) *TopicConfig {
	return m.defaults.Load().configOf(name, m.Image().Configs)
}

func (d *topicDefaults) configOf(name string, all *image.Configs) *TopicConfig {
	own := all.Topic(name)
	c := d.config(own)
	if own[prop.FlushMessages.Name()] != "" || !slices.Contains(coordinatorTopics, name) {
		return c
	}
	flushes, claims := d.shared.Log.FlushTransactions, false
	all.EachOf(image.TopicResource, func(topic string, own map[string]string) {
		flushes = flushes || setsFlush(own) && topic != ids.RemoteMetadataTopic && topic != ids.SchemasTopic && d.config(own).Log.FlushTransactions
	})
	all.EachOf(image.GroupResource, func(_ string, own map[string]string) { claims = claims || AllowsClaims(own) })
	if !flushes || name == ids.ShareStateTopic && !claims {
		return c
	}
	durable := *c
	durable.Log = new(*c.Log)
	if name == ids.OffsetsTopic {
		durable.Log.FlushTransactions = true
	} else {
		durable.Log.FlushMessages = 1
	}
	return &durable
}

func setsFlush(topic map[string]string) bool {
	return topic[prop.FlushMessages.Name()] != "" || topic[prop.FlushMs.Name()] != ""
}

// AllowsClaims reports whether the settings of a share group allow acknowledgements in transactions.
func AllowsClaims(group map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(group[prop.GregorShareTransactionsEnable.Name()]), "true")
}

// affectsCoordinatorFlushes reports whether a change may begin or end the flushes of the coordinators' topics.
func affectsCoordinatorFlushes(c image.ConfigChange) bool {
	return setsFlush(c.Old) || setsFlush(c.New) || AllowsClaims(c.Old) != AllowsClaims(c.New)
}

// flushKind says for which flushes a follower waits. Each kind has its own fetchers, so that it does not delay the others.
type flushKind struct{ byCount, ofTransactions bool }

func (c *TopicConfig) flushKind() flushKind {
	byCount := c.Log.FlushMessages < math.MaxInt64
	return flushKind{byCount, byCount || c.Log.FlushTransactions}
}
