package login

import (
	"slices"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/sasl"
)

// kafkaPackages begins the names of Kafka's own classes.
const kafkaPackages = "org.apache.kafka."

// usableMechanisms returns the mechanisms in the property key, without those that do not exist. Kafka
// starts with such names too, and no client can log in with them. If no mechanism would remain, the
// result has all names, so that the caller refuses them.
func (b *Builder) usableMechanisms(s scope, key string) []string {
	all := s.values.List(key)
	usable := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return modules[name] == "" })
	if len(usable) == 0 {
		return all
	}
	for _, name := range all {
		if modules[name] == "" {
			b.Logger.Warn("A SASL mechanism is unknown, and no client can log in with it: remove it, or write its name in upper case",
				zap.String("property", key), zap.String("mechanism", name))
		}
	}
	return usable
}

// plain returns the mechanism PLAIN with the users of a login module.
func (b *Builder) plain(s scope, m sasl.LoginModule) sasl.Mechanism {
	users := passwords(m)
	if len(users) == 0 {
		b.Logger.Warn(`No client can log in with PLAIN: add user_<name>="<password>" to a PlainLoginModule`, zap.String("listener", s.listener))
	}
	return sasl.NewPlain(users)
}
