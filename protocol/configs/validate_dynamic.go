package configs

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// clusterListenerKeys are the listener keys that can be set for all brokers.
var clusterListenerKeys = []string{"max.connections", "max.connection.creation.rate", "num.network.threads"}

// dynamicSecurityKeys can be changed at run time only for a single listener, with its prefix.
var dynamicSecurityKeys = []string{"ssl.key.password", "ssl.keystore.certificate.chain", "ssl.keystore.key",
	"ssl.keystore.location", "ssl.keystore.password", "ssl.keystore.type", "ssl.truststore.certificates",
	"ssl.truststore.location", "ssl.truststore.password", "ssl.truststore.type"}

// ValidateDynamicBroker checks a new dynamic configuration, `props`. If `perBroker` is true, `props`
// is for this broker, and `other` is the dynamic configuration of all brokers. If `perBroker` is
// false, `props` is for all brokers, and `other` is the dynamic configuration of this broker. The
// parameter `static` is the configuration at the start of this broker, and `current` is its present
// configuration. The response to an error is INVALID_REQUEST.
func ValidateDynamicBroker(static, current *Values, other, props map[string]string, perBroker bool) error {
	if err := refuse(props, "Cannot update these configs dynamically", func(name string) bool {
		d, ok := tables[Broker].byName[name]
		return ok && d.Mode == ReadOnly
	}); err != nil {
		return err
	}
	if err := refuse(props, "These security configs can be dynamically updated only per-listener using the listener prefix",
		func(name string) bool { return slices.Contains(dynamicSecurityKeys, name) }); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(props)) {
		if d, ok := Lookup(Broker, name); ok && d.ModeAs(name) != ReadOnly {
			value, err := d.Parse(props[name])
			if err == nil && d.Type == Class && value != d.DefaultValue() {
				err = invalid(d.Name, value, "Class "+Format(value)+" could not be found.") // gregor has no other Java classes
			}
			if err != nil {
				return err
			}
		}
	}
	layers := []map[string]string{other, props}
	if !perBroker {
		if err := refuse(props, "Cannot update these configs at default cluster level, broker id must be specified", perBrokerOnly); err != nil {
			return err
		}
		layers = []map[string]string{props, other}
	}
	const onlyInFile = "These configs would have no effect dynamically, write them into the node's file"
	hasNoEffect := func(name string) bool { return isIgnored(current, name, props[name]) }
	if err := refuse(props, onlyInFile, hasNoEffect); err != nil {
		return err
	}
	now := static.Overlay(layers...)
	if errs := now.Validate(); len(errs) > 0 {
		if r, ok := errs[0].(requirement); ok && !strings.HasPrefix(r.Error(), "group.") {
			return fmt.Errorf("requirement failed: %w", r.error)
		}
		return errs[0]
	}
	if err := checkThreadCounts(current, now); err != nil {
		return err
	}
	return checkListenerChange(current, now)
}

// refuse returns an error that names all keys for which the function `bad` returns true.
func refuse(props map[string]string, text string, bad func(string) bool) error {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(props)), func(name string) bool { return !bad(name) })
	if len(names) == 0 {
		return nil
	}
	return errors.New(text + ": [" + strings.Join(names, ", ") + "]")
}

// isIgnored reports whether Kafka accepts a dynamic value that would not take effect in gregor.
func isIgnored(current *Values, name, value string) bool {
	d, known := Lookup(Broker, name)
	present, isSet := current.Raw(name)
	isInEffect := isSet && present == value
	return known && d.ModeAs(name) == ReadOnly && !isInEffect
}

func perBrokerOnly(name string) bool {
	if d, ok := tables[Broker].byName[name]; ok {
		return d.Mode == PerBroker
	}
	_, base, ok := SplitListener(name)
	return ok && !slices.Contains(clusterListenerKeys, base)
}

// checkThreadCounts returns an error if a number of threads changes by more than a factor of two, as
// in Kafka.
func checkThreadCounts(current, next *Values) error {
	for _, key := range []prop.Int{prop.NumIOThreads, prop.NumReplicaFetchers, prop.NumRecoveryThreadsPerDataDir, prop.BackgroundThreads, prop.LogCleanerThreads} {
		was, is := current.Int(key), next.Int(key)
		if is >= was/2 && is <= was*2 {
			continue
		}
		return refusedChange(threadCountReason(key, was, is))
	}
	return nil
}

// threadCountReason returns Kafka's text for a change that checkThreadCounts refuses.
func threadCountReason(key prop.Int, was, is int32) string {
	cleaner, fewer := key == prop.LogCleanerThreads, is < was
	switch {
	case cleaner && fewer:
		return fmt.Sprintf("Log cleaner threads cannot be reduced to less than half the current value %d", was)
	case cleaner:
		return fmt.Sprintf("Log cleaner threads cannot be increased to more than double the current value %d", was)
	case fewer:
		return fmt.Sprintf("Dynamic thread count update validation failed for %s=%d, value should be at least half the current value %d", key, is, was)
	default:
		return fmt.Sprintf("Dynamic thread count update validation failed for %s=%d, value should not be greater than double the current value %d", key, is, was)
	}
}
