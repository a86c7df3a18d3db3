package configs

import "strings"

// removed contains the broker keys of Kafka 3 that Kafka 4 does not have. The text of each
// key says what to use instead.
var removed = map[string]string{
	"advertised.host.name":                    "use advertised.listeners",
	"advertised.port":                         "use advertised.listeners",
	"auto.include.jmx.reporter":               "there is no JMX; metrics are served at gregor.http.listener",
	"broker.id.generation.enable":             "set node.id on every node",
	"control.plane.listener.name":             "controllers have separate listeners, see controller.listener.names",
	"delegation.token.master.key":             "use delegation.token.secret.key",
	"host.name":                               "use listeners",
	"inter.broker.protocol.version":           "use metadata.version, which kafka-features shows and raises",
	"leader.imbalance.per.broker.percentage":  "every partition that is not led by its preferred replica is moved",
	"log.message.downconversion.enable":       "records always have format 2, which every client since 2.1 reads",
	"log.message.format.version":              "records always have format 2, which every client since 2.1 reads",
	"log.message.timestamp.difference.max.ms": "use log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms",
	"offsets.commit.required.acks":            "commits wait for all in-sync replicas",
	"port":                                    "use listeners",
	"quota.consumer.default":                  "quotas are set with kafka-configs --entity-type users or clients",
	"quota.producer.default":                  "quotas are set with kafka-configs --entity-type users or clients",
	"reserved.broker.max.id":                  "set node.id on every node",
	"unstable.metadata.versions.enable":       "use unstable.feature.versions.enable",
}

// Removed reports whether a broker key of Kafka 3 has no effect in Kafka 4, and returns what to
// use instead.
func Removed(name string) (instead string, ok bool) {
	switch {
	case strings.HasPrefix(name, "zookeeper."):
		return "the controllers store the metadata, not ZooKeeper", true
	case strings.HasPrefix(name, "password.encoder."):
		return "nothing is stored in ZooKeeper", true
	}
	instead, ok = removed[name]
	return instead, ok
}
