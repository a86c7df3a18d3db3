package configs

import (
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// Values is a configuration, including the defaults. It does not change. Its methods panic if a key
// belongs to another kind of resource.
type Values struct {
	kind   Kind
	raw    map[string]string // all keys that are set, including unknown ones
	parsed map[string]any    // the values of the known keys in raw
	env    Environment       // nil = that of base, or of the process
	base   *Values           // has the values of keys that are not set here; may be nil
	// defaults caches the results of ResolveDefaults; only for broker values.
	defaults [len(tables)]atomic.Pointer[Values]
}

// Resolve parses the properties of a node. The returned error contains one error for each invalid or
// missing key. Unknown keys are no error. Even after an error the result can be used: invalid keys
// have their defaults. Validate compares the keys with each other. Invalid keys with the prefix of a
// listener are no error either, because the node may not have this listener: see CheckListener.
func Resolve(props map[string]string) (*Values, error) {
	props = maps.Clone(props)
	if props == nil {
		props = map[string]string{}
	}
	// broker.id is the old name of node.id. If only one of these keys is set, the other one gets the same
	// value.
	if id, ok := props["node.id"]; ok && props["broker.id"] == "" {
		props["broker.id"] = id
	} else if id, ok := props["broker.id"]; ok && props["node.id"] == "" {
		props["node.id"] = id
	}
	for name, raw := range props { // scripts that join a list often end it with a comma
		items := strings.TrimRight(trim(raw), ", \t")
		if d, ok := Lookup(Broker, name); ok && d.Type == List && items != "" && items != trim(raw) {
			props[name] = items
		}
	}
	v, errs := parseAll(Broker, props, nil)
	for _, d := range All(Broker) {
		if _, ok := props[d.Name]; d.Required && !ok {
			errs = append(errs, plainly(d.Name, `Missing required configuration "`+d.Name+`" which has no default value.`))
		}
	}
	return v, errors.Join(errs...)
}

// parseAll parses the known keys of props. The errors have the order of the names. There are none for
// keys with the prefix of a listener.
func parseAll(kind Kind, props map[string]string, base *Values) (*Values, []error) {
	v := &Values{kind: kind, raw: props, parsed: make(map[string]any, len(props)), base: base}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(props)) {
		d, ok := Lookup(kind, name)
		if !ok || d.DynamicOnly && base == nil {
			continue
		}
		value, err := d.ParseAs(name, props[name])
		switch {
		case err == nil:
			v.parsed[name] = value
		case name == d.Name:
			errs = append(errs, err)
		}
	}
	return v, errs
}

// Overlay returns a copy of v with the changes from the dynamic configurations in `layers`. If several
// of them set a key, the last one determines the value. Invalid values and keys that cannot change at
// run time are ignored.
func (v *Values) Overlay(layers ...map[string]string) *Values {
	for _, layer := range layers {
		if len(layer) == 0 {
			continue
		}
		dynamic := make(map[string]string, len(layer))
		for name, raw := range layer {
			if d, ok := Lookup(v.kind, name); !ok || v.kind != Broker || d.ModeAs(name) != ReadOnly {
				dynamic[name] = raw
			}
		}
		v, _ = parseAll(v.kind, dynamic, v)
	}
	return v
}

// Listener returns the configuration for one listener. A key with the listener's prefix, such as
// listener.name.internal.ssl.keystore.location, overrides the key without the prefix.
func (v *Values) Listener(name string) *Values {
	prefix := "listener.name." + strings.ToLower(name) + "."
	own := map[string]string{}
	for key, raw := range v.Props() {
		if base, ok := strings.CutPrefix(key, prefix); ok {
			own[base] = raw
		}
	}
	out, _ := parseAll(v.kind, own, v) // CheckListener reports the errors
	return out
}

// IsSet reports whether the key was set. It returns false if the key has its value only by default.
func (v *Values) IsSet(key prop.Any) bool {
	_, ok := v.Raw(key.Name())
	return ok
}

// Raw returns the text of a key as it was set. The key may be unknown.
func (v *Values) Raw(name string) (string, bool) {
	for ; v != nil; v = v.base {
		if raw, ok := v.raw[name]; ok {
			return raw, true
		}
	}
	return "", false
}

// Props returns a copy of all keys that are set, including unknown ones.
func (v *Values) Props() map[string]string {
	out := map[string]string{}
	for layer := v; layer != nil; layer = layer.base {
		for name := range layer.raw {
			if raw, ok := v.Raw(name); ok {
				out[name] = raw
			}
		}
	}
	return out
}

// Get returns the value of a key, with the same type as the result of Parse, or nil for null.
func (v *Values) Get(name string) any {
	for layer := v; layer != nil; layer = layer.base {
		if value, ok := layer.parsed[name]; ok {
			return value
		}
	}
	d, ok := Lookup(v.kind, name)
	if !ok {
		panic("configs: no key " + name)
	}
	return d.DefaultValue()
}

// get returns the zero value for null.
func get[T any](v *Values, name string) T {
	value, _ := v.Get(name).(T)
	return value
}

// Int returns the value of an Int or Short key; 0 for null.
func (v *Values) Int(key prop.Int) int32 {
	value := v.Get(key.Name())
	if short, ok := value.(int16); ok {
		return int32(short)
	}
	n, _ := value.(int32)
	return n
}

// Long returns the value of a Long key; 0 for null.
func (v *Values) Long(key prop.Long) int64 { return get[int64](v, key.Name()) }

// Time returns the value of a Long key as a time.Duration. The parameter `unit` is the unit of the
// key's value. Values above the largest Duration, 292 years, become the largest Duration, because the
// largest number is a common value for "unlimited".
func (v *Values) Time(key prop.Long, unit time.Duration) time.Duration {
	most := math.MaxInt64 / int64(unit)
	return time.Duration(max(-most, min(v.Long(key), most))) * unit
}

// Bool returns the value of a Boolean key.
func (v *Values) Bool(key prop.Bool) bool { return get[bool](v, key.Name()) }

// Double returns the value of a Double key.
func (v *Values) Double(key prop.Double) float64 { return get[float64](v, key.Name()) }

// String returns the value of a String or Class key; "" for null.
func (v *Values) String(key prop.String) string { return get[string](v, key.Name()) }

// List returns the value of a List key; nil for null. It must not be changed.
func (v *Values) List(key prop.List) []string { return get[[]string](v, key.Name()) }

// Secret returns the value of a Password key; "" for null.
func (v *Values) Secret(key prop.Secret) Secret { return get[Secret](v, key.Name()) }

// Family returns the value, in ms, of a broker key that exists in several units. The key must be
// log.retention.ms, log.roll.ms, log.roll.jitter.ms or log.flush.interval.ms.
func (v *Values) Family(key prop.Long) int64 { return v.family(key.Name()) }

func (v *Values) family(name string) int64 {
	var last int64
	for _, s := range synonymsOf(Broker, name) {
		switch value := v.Get(s.Name).(type) {
		case int64:
			return value * s.UnitFactor
		case int32:
			return int64(value) * s.UnitFactor
		}
	}
	return last
}

// RetentionMs returns the Family of log.retention.ms. If the value is negative, it returns -1, which means
// unlimited.
func (v *Values) RetentionMs() int64 { return max(v.Family(prop.LogRetentionMs), -1) }

// LogDirs returns log.dirs, or log.dir if log.dirs is not set.
func (v *Values) LogDirs() []string {
	if dirs := v.List(prop.LogDirs); dirs != nil {
		return dirs
	}
	return v.List(prop.LogDir)
}

// brokerValue returns the default of a topic or group key on a broker: the value of the first synonym
// that is not null, in the unit of the key. It returns false for null.
func (d *Def) brokerValue(broker *Values) (string, bool) {
	if d.Kind == Topic && d.Name == "retention.ms" {
		return Format(broker.RetentionMs()), true
	}
	for _, s := range d.Synonyms {
		value := broker.Get(s.Name)
		if value == nil {
			continue
		}
		if s.UnitFactor != 1 {
			value = broker.family(s.Name)
		}
		return Format(value), true
	}
	if d.Default == nil {
		return "", false
	}
	return *d.Default, true
}

// ResolveDefaults returns the default configuration of topics, groups or subscriptions on this broker.
// To get the configuration of one resource, call the result's method Overlay with the keys that this
// resource sets.
func ResolveDefaults(kind Kind, broker *Values) *Values {
	v := broker.defaults[kind].Load()
	if v == nil { // two goroutines may do this at the same time; their results are equal
		v = resolveDefaults(kind, broker)
		broker.defaults[kind].Store(v)
	}
	return v
}

func resolveDefaults(kind Kind, broker *Values) *Values {
	props := make(map[string]string, len(All(kind)))
	for _, d := range All(kind) {
		if raw, ok := d.brokerValue(broker); ok {
			props[d.Name] = raw
		}
	}
	v, _ := parseAll(kind, props, nil)
	return v
}
