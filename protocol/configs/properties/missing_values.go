package properties

import (
	"crypto/rand"
	"errors"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// missingValue is the error of a provider that has no value for a key. Kafka then starts, and uses the
// placeholder as the value. Nodes often share one file, and each node has only the secrets that it needs.
type missingValue struct{ error }

// placeholderError says why a placeholder in the property key was not replaced.
type placeholderError struct {
	key, placeholder string // the placeholder is "" if it may be a part of a secret
	cause            error
}

func (e placeholderError) Error() string {
	if e.placeholder == "" {
		return e.key + ": " + e.cause.Error()
	}
	return e.key + ": " + e.placeholder + ": " + e.cause.Error()
}

// Unresolved has the placeholders that were not replaced.
type Unresolved []placeholderError

// Err returns one line for each placeholder, or nil.
func (list Unresolved) Err() error {
	var errs []error
	for _, e := range list {
		errs = append(errs, e)
	}
	return errors.Join(errs...)
}

// Warnings says for each placeholder what a node does without its value.
func (list Unresolved) Warnings() (out []string) {
	for _, e := range list {
		out = append(out, e.Error()+": "+e.effect())
	}
	return out
}

// tokenSecretKey is the secret from which the passwords of all delegation tokens are derived.
var tokenSecretKey = prop.DelegationTokenSecretKey.Name()

func isJAASKey(key string) bool { return strings.HasSuffix(key, "sasl.jaas.config") }

// substitute returns the text for a placeholder that could not be replaced. In Kafka this is the placeholder itself.
// But anybody could guess this text, so a login module gets a new random one for each placeholder.
func (e placeholderError) substitute() string {
	if isJAASKey(e.key) {
		return "missing-value-" + rand.Text()
	}
	return e.placeholder
}

// effect describes what the node does without the value.
func (e placeholderError) effect() string {
	switch {
	case isJAASKey(e.key):
		return "a random text takes its place, so nobody can log in with this value: give the provider the value, and restart"
	case e.key == prop.GregorFormatScram.Name():
		return "the node cannot format a new cluster"
	case e.key == tokenSecretKey:
		return "delegation tokens are off: give the provider the value, and restart"
	}
	return "the placeholder is not replaced, as in Apache Kafka"
}

// ExpandForNode is like Expand, but a missing value is no error. The result has no tokenSecretKey if a part
// of its value is missing.
func ExpandForNode(props map[string]string, env configs.Environment) (out map[string]string, p Providers, missing Unresolved, err error) {
	if p, err = newProviders(props, env); err != nil {
		return nil, nil, nil, err
	}
	out, missing = p.expandForNode(props, func(string) bool { return true })
	for _, e := range missing {
		if !errors.As(e.cause, &missingValue{}) {
			return nil, nil, nil, missing.Err()
		}
		if e.key == tokenSecretKey {
			delete(out, e.key)
		}
	}
	return out, p, missing, nil
}
