package login

import (
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// kafkaPackages begins the names of Kafka's own classes.
const kafkaPackages = "org.apache.kafka."

// usableMechanisms returns the mechanisms in the property key, without those that do not exist. Kafka
// starts with such names too, and no client can log in with them.
func (b *Builder) usableMechanisms(s scope, key prop.List) (usable []string) {
	all := s.values.List(key)
	if !slices.ContainsFunc(all, isMechanism) {
		b.warnOnce("No client can log in to a listener, because it has no known SASL mechanism: use "+supported,
			zap.String("listener", s.listener), zap.Stringer("property", key), zap.String("value", strings.Join(all, ",")))
		return nil
	}
	for _, name := range all {
		if isMechanism(name) {
			usable = append(usable, name)
			continue
		}
		b.warnOnce("A SASL mechanism is unknown, and no client can log in with it: remove it, or write its name in upper case",
			zap.Stringer("property", key), zap.String("mechanism", name))
	}
	return usable
}

// isMechanism reports whether gregor implements the mechanism.
func isMechanism(name string) bool { return modules[name] != "" }
