package image

import (
	"maps"
	"strings"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/internal/sortedmap"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// Types of configuration resources in the Kafka protocol.
const (
	TopicResource         int8 = 2
	BrokerResource        int8 = 4
	BrokerLoggerResource  int8 = 8
	ClientMetricsResource int8 = 16
	GroupResource         int8 = 32
)

// Resource identifies the owner of a configuration. The broker resource with an empty name
// holds the defaults of all brokers.
type Resource struct {
	Type int8
	Name string
}

func (r Resource) key() string { return string([]byte{byte(r.Type)}) + r.Name }

func resourceOf(key string) Resource { return Resource{Type: int8(key[0]), Name: key[1:]} }

// Configs holds the dynamic configurations of all resources. The zero value is empty.
type Configs struct {
	byResource sortedmap.Map[string, map[string]string]
}

// Of returns the dynamic configuration of a resource, or nil. The map is read-only.
func (c *Configs) Of(r Resource) map[string]string {
	m, _ := sortedmap.Read(c.byResource).Get(r.key())
	return m
}

// Topic returns the dynamic configuration of a topic, or nil. The map is read-only.
func (c *Configs) Topic(name string) map[string]string {
	return c.Of(Resource{TopicResource, name})
}

// Each calls f for all resources that have a configuration, sorted by type and name, until f
// returns false.
func (c *Configs) Each(f func(Resource, map[string]string) bool) {
	sortedmap.Read(c.byResource).Scan(func(k string, m map[string]string) bool { return f(resourceOf(k), m) })
}

// EachOf calls f for all resources of a type that have a configuration, sorted by name.
func (c *Configs) EachOf(typ int8, f func(name string, values map[string]string)) {
	sortedmap.Read(c.byResource).Ascend(Resource{Type: typ}.key(), func(k string, m map[string]string) bool {
		r := resourceOf(k)
		if r.Type != typ {
			return false
		}
		f(r.Name, m)
		return true
	})
}

// Len returns the number of resources that have a configuration.
func (c *Configs) Len() int { return sortedmap.Read(c.byResource).Len() }

// replayConfig sets or removes one value. It accepts unknown keys, because another version of gregor
// or Kafka may have written them.
func (d *Delta) replayConfig(r *records.ConfigRecord) error {
	k := Resource{r.ResourceType, r.ResourceName}.key()
	m, ours := d.values.edited(k)
	if !ours {
		m = map[string]string{}
		if old, ok := sortedmap.Read(d.base.Configs.byResource).Get(k); ok && !d.snapshot && !d.values.touched(k) {
			m = maps.Clone(old)
		}
		d.values.set(k, m)
	}
	if r.Value == nil {
		delete(m, r.Name)
	} else {
		m[r.Name] = currentValue(r.Name, *r.Value)
	}
	return nil
}

// currentValue replaces a value that only an earlier release could store. An invalid value would make the broker use
// that of its file, and refuse each further change of its configuration.
func currentValue(key, stored string) string {
	if key != "gregor.slow.broker.action" {
		return stored
	}
	if action := strings.TrimSpace(stored); action == "move-leaders" || action == "leave-isr-on-stall" {
		return "act-on-stall"
	}
	return stored
}

// FormerClaimers has a key for each group whose gregor.share.transactions.enable was removed. Its claims may still be open. The
// resource has the type of deleted topics, because no request shows or changes that type.
var FormerClaimers = Resource{extensions.DeletedTopicResource, "groups that had transactions"}
