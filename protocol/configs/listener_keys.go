package configs

import (
	"errors"
	"maps"
	"slices"
	"strings"
)

// CheckListener returns an error for each invalid key with the prefix of a listener. The listener must not
// be used after an error: its invalid keys would have other values, which may be less safe.
func (v *Values) CheckListener(name string) error {
	return errors.Join(v.invalidKeys("listener.name." + strings.ToLower(name) + ".")...)
}

// InvalidListenerKeys returns an error for each invalid key with the prefix of any listener.
func (v *Values) InvalidListenerKeys() []error { return v.invalidKeys("listener.name.") }

func (v *Values) invalidKeys(prefix string) (errs []error) {
	props := v.Props()
	for _, name := range slices.Sorted(maps.Keys(props)) {
		d, known := Lookup(Broker, name)
		if !known || d.DynamicOnly || !strings.HasPrefix(name, prefix) {
			continue
		}
		if _, err := d.ParseAs(name, props[name]); err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}
