package configs

import (
	"cmp"
	"slices"
	"sort"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// Kind is the kind of resource that a key configures.
type Kind uint8

const (
	Broker        Kind = iota // server.properties and dynamic broker configuration
	Topic                     // one topic; unset keys have the value of their broker synonyms
	Group                     // one consumer, share or streams group
	ClientMetrics             // one client-metrics subscription (KIP-714)
)

// Type is the type of a key's value, with its number in DescribeConfigs.
type Type int8

const (
	Boolean  Type = 1
	String   Type = 2
	Int      Type = 3 // 32 bits
	Short    Type = 4 // 16 bits
	Long     Type = 5 // 64 bits
	Double   Type = 6
	List     Type = 7 // separated by commas; spaces around elements are removed
	Class    Type = 8 // the name of a Java class, as text
	Password Type = 9 // never printed
)

var typeNames = [...]string{Boolean: "BOOLEAN", String: "STRING", Int: "INT", Short: "SHORT", Long: "LONG",
	Double: "DOUBLE", List: "LIST", Class: "CLASS", Password: "PASSWORD"}

func (t Type) String() string { return typeNames[t] }

// Importance ranks a key in the documentation.
type Importance uint8

const (
	High Importance = iota
	Medium
	Low
)

// Mode says how a broker key can be changed at run time (KIP-226).
type Mode uint8

const (
	ReadOnly    Mode = iota // cannot be changed at run time, only in server.properties
	PerBroker               // can be changed for a single broker; security keys need a listener prefix
	ClusterWide             // can be changed for a single broker, or as the default of all brokers
)

// Synonym is a broker key that determines the value of another key if the other key is not set.
type Synonym struct {
	Name       string
	UnitFactor int64 // factor that converts the synonym's unit to the key's unit: 1, or the number of ms in a minute or an hour
}

// Def describes a key. It must not be changed.
type Def struct {
	Name       string
	Kind       Kind
	Type       Type
	Default    *string // nil = null
	Required   bool    // the key must be set; it has no default
	Importance Importance
	Mode       Mode // of broker keys; other keys can always be changed
	Sensitive  bool // Type is Password
	Internal   bool // DescribeConfigs returns it only if it is set, or on extensions.AllConfigsTag
	// DynamicOnly: the key can only be set at run time, not in server.properties.
	DynamicOnly bool
	// Synonyms are the broker keys that determine the value. The first synonym that is set is used. The
	// list of a broker key contains the key itself. If the key exists in several units, such as
	// log.roll.ms and log.roll.hours, the list contains the keys of all units, the smallest unit first.
	Synonyms []Synonym
	Doc      string // one sentence
	// Acts says that the key has an effect in gregor. At its start, the node warns about keys that are set
	// but have no effect.
	Acts bool

	valid validator
}

// dynamicWithListener are the read-only keys that can change if they have the prefix of a listener. Kafka accepts every
// key with such a prefix, and reads it when it opens the listener.
var dynamicWithListener = []string{"connections.max.reauth.ms", "ssl.principal.mapping.rules"}

// ModeAs returns the mode of a broker key under a name that may have the prefix of a listener. The validation and the
// use of dynamic values both depend on it, so that an accepted value takes effect.
func (d *Def) ModeAs(name string) Mode {
	if name != d.Name && slices.Contains(dynamicWithListener, d.Name) {
		return PerBroker
	}
	return d.Mode
}

// index has the keys of a kind.
type index struct {
	sorted []*Def
	byName map[string]*Def
}

// tables has the keys of all kinds.
var tables = [...]index{
	Broker: newIndex(Broker, nodeKeys, networkKeys, logKeys, coordinatorsKeys, serviceKeys, securityKeys, remoteKeys,
		dynamicOnlyKeys, ownKeys, kafka44BrokerKeys),
	Topic:         newIndex(Topic, topicKeys, kafka44TopicKeys, ownTopicKeys),
	Group:         newIndex(Group, groupKeys, kafka44GroupKeys, ownGroupKeys),
	ClientMetrics: newIndex(ClientMetrics, clientMetricsKeys),
}

// Lookup returns the definition of a key. For a broker key with a listener prefix
// (listener.name.<listener>.[<mechanism>.]<key>) it returns the definition of the key without prefix.
func Lookup(kind Kind, name string) (*Def, bool) {
	if int(kind) >= len(tables) {
		return nil, false
	}
	if d, ok := tables[kind].byName[name]; ok {
		return d, true
	}
	if kind != Broker {
		return nil, false
	}
	if _, base, ok := SplitListener(name); ok {
		d, ok := tables[Broker].byName[base]
		return d, ok
	}
	return nil, false
}

// All returns all keys of a kind, sorted by name. The slice must not be changed.
func All(kind Kind) []*Def {
	if int(kind) >= len(tables) {
		return nil
	}
	return tables[kind].sorted
}

// mechanismKeys are the keys that can have a SASL mechanism in their prefix, as in
// listener.name.internal.scram-sha-256.sasl.jaas.config.
var mechanismKeys = []string{"sasl.jaas.config", "sasl.login.callback.handler.class", "sasl.login.class",
	"sasl.server.callback.handler.class", "connections.max.reauth.ms", "gregor.oauthbearer.required.claims"}

// SplitListener splits a key such as listener.name.internal.ssl.keystore.location into the
// name of the listener and the key without the prefix. It removes a SASL mechanism between
// the two.
func SplitListener(name string) (listener, base string, ok bool) {
	rest, ok := strings.CutPrefix(name, "listener.name.")
	if !ok {
		return "", "", false
	}
	listener, base, ok = strings.Cut(rest, ".")
	if !ok {
		return "", "", false
	}
	for _, key := range mechanismKeys {
		if strings.HasSuffix(base, "."+key) {
			return listener, key, true
		}
	}
	if _, key, ok := strings.Cut(base, "."); ok && strings.HasPrefix(key, "sasl.oauthbearer.") {
		return listener, key, true
	}
	return listener, base, true
}

// Passthrough reports whether a key that is not in the table belongs to a plug-in that
// server.properties also configures: a configuration provider, remote storage, the authorizer, or the
// validator of access tokens. props may choose further prefixes for remote storage, and may be nil.
func Passthrough(name string, props map[string]string) bool {
	_, base, _ := SplitListener(name)
	switch cmp.Or(base, name) {
	case "sasl.oauthbearer.allow.unverified.issuer", "sasl.oauthbearer.allow.unverified.audience": // these two keys exist since Kafka 4.4
		return true
	case "sasl.oauthbearer.header.urlencode": // a key of clients
		return true
	}
	switch name {
	case "super.users", "allow.everyone.if.no.acl.found":
		return true
	}
	for _, prefix := range []string{"config.providers.", "rsm.config.", "rlmm.config.",
		trim(props[prop.RemoteLogStorageManagerImplPrefix.Name()]), trim(props[prop.RemoteLogMetadataManagerImplPrefix.Name()])} {
		if prefix != "" && strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return false
}

func newIndex(kind Kind, areas ...[]row) index {
	n := 0
	for _, rows := range areas {
		n += len(rows)
	}
	ix := index{byName: make(map[string]*Def, n), sorted: make([]*Def, 0, n)}
	defs := make([]Def, 0, n)
	for _, rows := range areas {
		for i := range rows {
			defs = append(defs, rows[i].def(kind))
			d := &defs[len(defs)-1]
			ix.byName[d.Name] = d
			ix.sorted = append(ix.sorted, d)
		}
	}
	sort.Slice(ix.sorted, func(i, j int) bool { return ix.sorted[i].Name < ix.sorted[j].Name })
	return ix
}
