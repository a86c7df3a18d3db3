package describe

import (
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// Layers is the configuration of a node and the sources that it comes from. The field Broker overrides
// Cluster, and Cluster overrides Static.
type Layers struct {
	// Broker and Cluster are the dynamic configurations of this node and of all brokers, without
	// keys that have no effect. They must not be changed.
	Broker, Cluster map[string]string
	Static          *configs.Values // the configuration at the start of the node
	Values          *configs.Values // the configuration that results from all sources
	topic, group    *configs.Values // defaults of topics and groups
}

// NewLayers combines the static configuration of a node with the dynamic configurations of the node
// and of all brokers.
func NewLayers(static *configs.Values, broker, cluster map[string]string) *Layers {
	l := &Layers{Static: static, Broker: usable(broker, true), Cluster: usable(cluster, false)}
	l.Values = static.Overlay(l.Cluster, l.Broker)
	l.topic = configs.ResolveDefaults(configs.Topic, l.Values)
	l.group = configs.ResolveDefaults(configs.Group, l.Values)
	return l
}

// usable() returns the keys of a dynamic configuration that have an effect. It leaves out invalid
// values and read-only keys. In the configuration of all brokers, it also leaves out keys that can
// only be set for a single broker.
func usable(props map[string]string, perBroker bool) map[string]string {
	out := make(map[string]string, len(props))
	for name, raw := range props {
		d, known := configs.Lookup(configs.Broker, name)
		if known {
			_, err := d.ParseAs(name, raw)
			mode := d.ModeAs(name)
			if err != nil || mode == configs.ReadOnly || mode == configs.PerBroker && !perBroker {
				continue
			}
		}
		if name == prop.MinInsyncReplicas.Name() {
			raw = configs.DescribedMinISR(raw)
		}
		out[name] = raw
	}
	return out
}
