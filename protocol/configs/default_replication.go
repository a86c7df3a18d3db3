package configs

import "github.com/gregorbroker/gregor/protocol/configs/prop"

// These two values of min.insync.replicas are stored in the metadata. Apache Kafka and older releases parse them as
// plain numbers, so all nodes of a cluster apply the same value. The sign records who has chosen it, and clients never see it.
const (
	// AutomaticMinISR is the value that the controller gives a topic with at least three replicas if nobody has
	// set one. It is described as a default, so tools that manage a topic's own settings ignore it.
	AutomaticMinISR = "+2"
	// ChosenMinISR is the value 1 that an operator has set for the cluster. A controller stores a plain 1 by itself (KIP-966).
	ChosenMinISR = "+1"
)

// DescribedMinISR returns a stored value of min.insync.replicas as clients see it.
func DescribedMinISR(stored string) string {
	if stored == AutomaticMinISR || stored == ChosenMinISR {
		return stored[1:]
	}
	return stored
}

// BrokersDefault converts a value that DescribeConfigs or CreateTopics shows with the source DEFAULT_CONFIG to the value
// of the brokers. AutomaticMinISR depends on a topic's replicas, so a copy of the topic must not inherit it.
func BrokersDefault(key, described string) string {
	if key == prop.MinInsyncReplicas.Name() {
		return "1"
	}
	return described
}

// IntIfSet returns the value of a key that is set, and otherwise 0.
func (v *Values) IntIfSet(key prop.Int) int32 {
	if !v.IsSet(key) {
		return 0
	}
	return v.Int(key)
}
