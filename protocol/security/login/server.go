// Package login creates the SASL settings of listeners and of connections to other nodes. It reads
// them from Kafka's properties:
//
//	sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN
//	listener.name.external.plain.sasl.jaas.config=org.apache...PlainLoginModule required user_alice="..." ;
//	sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512
//
// gregor implements Kafka's standard mechanisms itself and loads no Java classes. A configuration is
// refused if another class would check the clients, because gregor does not know how that class does it.
//
// A node starts with some unusable settings, because Apache Kafka does. It logs one warning, and the unusable part lets
// nobody in:
//   - Nobody can log in on a listener with only unknown mechanisms.
//   - The users, passwords and keytabs of a login module that gregor cannot run are ignored.
//   - An invalid setting of a listener that the node does not have only prevents adding that listener.
//
// The groups of a user are part of the principal, so no cached permission outlives a re-authentication.
//
// A new mechanism needs a file in each of two packages. Package sasl gets its messages, as a sasl.Mechanism and a
// sasl.Client. This package gets NAME_settings.go, which reads its properties, and entries in modules, Builder.start and
// scope.client.
package login

import (
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/jwks"
	"github.com/gregorbroker/gregor/protocol/security/kerberos"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// scope finds the properties of a mechanism on a listener.
type scope struct {
	values    *configs.Values
	listener  string // "" for a command, whose properties have no listener prefix
	mechanism string // "" for properties that apply to all mechanisms of the listener
}

// specific returns the most specific name under which a key is set. It first looks for the key with the
// prefix of the listener and the mechanism, then with the prefix of the listener, then without a
// prefix.
func specific[T any](s scope, key prop.Key[T]) prop.Key[T] {
	for _, name := range []prop.Key[T]{prefixed(s, key), key.OfListener(strings.ToLower(s.listener))} {
		if s.values.IsSet(name) {
			return name
		}
	}
	return key
}

// raw is like specific for a key that the table of keys lacks (see configs.Passthrough). It returns the key's text.
func (s scope) raw(key string) string {
	listener := "listener.name." + strings.ToLower(s.listener) + "."
	if text, ok := s.values.Raw(listener + strings.ToLower(s.mechanism) + "." + key); ok && s.listener != "" {
		return text
	}
	if text, ok := s.values.Raw(listener + key); ok && s.listener != "" {
		return text
	}
	text, _ := s.values.Raw(key)
	return text
}

// prefixed returns the key with the prefix of the listener and the mechanism.
func prefixed[T any](s scope, key prop.Key[T]) prop.Key[T] {
	if s.listener == "" {
		return key
	}
	return key.OfListener(strings.ToLower(s.listener + "." + s.mechanism))
}

// Builder creates the SASL settings of a node's listeners.
type Builder struct {
	Users  sasl.ScramUsers
	Logger *zap.Logger
	// NodeListeners are the names of the listeners by which nodes connect to each other.
	NodeListeners []string
	// DecoySalt is passed to sasl.NewScram.
	DecoySalt string
	// KeysWait is passed to jwks.Open as OutageWait. With 0, Server fails while an identity provider is down.
	KeysWait time.Duration
	keys     map[string]*jwks.Keys // by URL
	tokens   map[string]tokenLogin // by their settings
	replays  kerberos.ReplayCache
	verifier *passwordVerifier // nil until a listener needs it
	warned   map[string]bool   // the warnings that were logged
}

// Close stops the background tasks that Server and Use have started.
func (b *Builder) Close() {
	b.Use(nil)
	for _, k := range b.keys {
		k.Close()
	}
}

// Server returns the mechanisms with which clients of a listener may log in. There may be none.
func (b *Builder) Server(v *configs.Values, listener string) (*sasl.Server, error) {
	key := prop.SASLEnabledMechanisms
	s, out := scope{values: v, listener: listener}, &sasl.Server{}
	for _, name := range b.usableMechanisms(s, specific(s, key)) {
		s.mechanism = name
		start, err := b.start(s)
		if err != nil {
			return nil, err
		}
		b.warnOfForeignModules(s)
		most := v.Time(specific(s, prop.ConnectionsMaxReauthMs), time.Millisecond)
		enabled := sasl.Enabled{Name: name, Start: start, MaxSession: most, IsCurrent: b.currentCheck(s)}
		out.Mechanisms = append(out.Mechanisms, enabled)
	}
	return out, nil
}

func (b *Builder) start(s scope) (sasl.Mechanism, error) {
	if err := s.refuseClasses(prop.SASLServerCallbackHandlerClass, serverHandlers[s.mechanism]); err != nil {
		return nil, err
	}
	switch s.mechanism {
	case sasl.Plain:
		return b.plain(s)
	case sasl.ScramSHA256, sasl.ScramSHA512:
		users, err := b.scramUsers(s)
		if err != nil {
			return nil, err
		}
		return sasl.NewScram(s.mechanism, users, b.DecoySalt), nil
	case sasl.OAuthBearer:
		return b.oauthBearer(s)
	case sasl.GSSAPI:
		return b.kerberosServer(s)
	}
	return nil, unknownMechanism(s.mechanism)
}

// supported lists the mechanisms for error messages.
const supported = "SCRAM-SHA-512, SCRAM-SHA-256, OAUTHBEARER, GSSAPI or PLAIN"

// modules maps each mechanism to the login module class that sasl.jaas.config must name.
var modules = map[string]string{
	sasl.Plain:       "org.apache.kafka.common.security.plain.PlainLoginModule",
	sasl.ScramSHA256: "org.apache.kafka.common.security.scram.ScramLoginModule",
	sasl.ScramSHA512: "org.apache.kafka.common.security.scram.ScramLoginModule",
	sasl.OAuthBearer: "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
	sasl.GSSAPI:      "com.sun.security.auth.module.Krb5LoginModule",
}

// serverHandlers maps each mechanism to the classes that sasl.server.callback.handler.class may name.
// These are Kafka's standard classes, whose behaviour gregor implements.
var serverHandlers = map[string][]string{
	sasl.Plain:       {"org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler"},
	sasl.ScramSHA256: {"org.apache.kafka.common.security.scram.internals.ScramServerCallbackHandler"},
	sasl.ScramSHA512: {"org.apache.kafka.common.security.scram.internals.ScramServerCallbackHandler"},
	sasl.GSSAPI:      {"org.apache.kafka.common.security.authenticator.SaslServerCallbackHandler"},
	sasl.OAuthBearer: {"org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
		"org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler"},
}

// module returns the login module for the mechanism, or an error if there is none.
func (s scope) module() (sasl.LoginModule, error) {
	m, place, err := s.findModule()
	if place == "" && err == nil {
		err = fmt.Errorf("%s is missing: write %s required and the options after it, and end with a semicolon; "+
			"or replace %s in sasl.enabled.mechanisms or sasl.mechanism.*", prefixed(s, prop.SASLJAASConfig), modules[s.mechanism], s.mechanism)
	}
	return m, err
}

// refuseClasses returns an error if the property `key` names a class that gregor does not support. The
// argument `known` is the list of supported classes.
func (s scope) refuseClasses(key prop.String, known []string) error {
	name := specific(s, key)
	class := s.values.String(name)
	if class == "" || name != prefixed(s, key) && strings.HasPrefix(class, kafkaPackages) { // Kafka reads only the key with both prefixes
		return nil
	}
	if class == unsecuredValidator {
		return s.unsecured(name.Name())
	}
	for _, k := range known {
		if class == k {
			return nil
		}
	}
	return fmt.Errorf("%s: gregor loads no Java classes: %sremove the key to use its own %s",
		name, s.beforeRemoving(key, class), s.mechanism)
}

// beforeRemoving says how to keep the checks of a class that examines clients, and returns "" for other classes.
func (s scope) beforeRemoving(key prop.String, class string) string {
	switch {
	case key != prop.SASLServerCallbackHandlerClass:
		return ""
	case s.mechanism == sasl.OAuthBearer && strings.HasPrefix(class, "io.strimzi."):
		return "add typ=Bearer to gregor.oauthbearer.required.claims " +
			"unless oauth.check.access.token.type is false, and then "
	case s.mechanism == sasl.OAuthBearer:
		return "write its conditions into gregor.oauthbearer.required.claims, and then "
	}
	return "make sure that only the users whom it admits have credentials in the login module or the cluster, and then "
}
