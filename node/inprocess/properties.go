package inprocess

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// RefuseUnknown returns an error for each property that does not exist. A server only warns of them, as Kafka does, but
// a node in a program has no log by default. It also refuses the console, which only the program gregor has.
func RefuseUnknown(props map[string]string) error {
	var errs []error
	if key := prop.GregorConsoleListener.Name(); props[key] != "" {
		errs = append(errs, fmt.Errorf("%s: a node in a Go program serves no console: remove the key, and run gregor console -b with the node's address", key))
	}
	for _, key := range slices.Sorted(maps.Keys(props)) {
		if _, known := configs.Lookup(configs.Broker, key); known || configs.Passthrough(key, props) {
			continue
		}
		if instead, gone := configs.Removed(key); gone {
			errs = append(errs, fmt.Errorf("property %s no longer exists, as in Apache Kafka 4: %s", key, instead))
		} else if near := configs.Nearest(configs.Broker, key); near != "" {
			errs = append(errs, fmt.Errorf("unknown property %s: did you mean %s?", key, near))
		} else {
			errs = append(errs, fmt.Errorf("unknown property %s: correct or remove it", key))
		}
	}
	return errors.Join(errs...)
}

// InternalTopics returns the properties with which the internal topics fit a cluster with that many brokers.
func InternalTopics(brokers int) map[string]string {
	replicas := min(brokers, 3)
	factor, majority := strconv.Itoa(replicas), strconv.Itoa((replicas+1)/2)
	return map[string]string{
		prop.OffsetsTopicReplicationFactor.Name():               factor,
		prop.TransactionStateLogReplicationFactor.Name():        factor,
		prop.TransactionStateLogMinISR.Name():                   majority,
		prop.ShareCoordinatorStateTopicReplicationFactor.Name(): factor,
		prop.ShareCoordinatorStateTopicMinISR.Name():            majority,
	}
}

// MergeProtocols returns a listener.security.protocol.map with the entries of `given`, and those of `base` that it lacks.
func MergeProtocols(base, given string) string {
	for entry := range strings.SplitSeq(base, ",") {
		name, _, _ := strings.Cut(entry, ":")
		if !strings.Contains(","+strings.ToUpper(strings.ReplaceAll(given, " ", "")), ","+name+":") {
			given += "," + entry
		}
	}
	return strings.TrimPrefix(given, ",")
}
