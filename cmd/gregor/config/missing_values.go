package config

import (
	"errors"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// missingValue is the error of a provider that has no value for a key. Kafka then starts, and uses the
// placeholder as the value. Nodes often share one file, and each node has only the secrets that it needs.
type missingValue struct{ error }

// placeholderError says why a placeholder in the property key was not replaced.
type placeholderError struct {
	key, placeholder string
	cause            error
}

func (e placeholderError) Error() string {
	return e.key + ": " + e.placeholder + ": " + e.cause.Error()
}

func joinErrors(list []placeholderError) error {
	var errs []error
	for _, e := range list {
		errs = append(errs, e)
	}
	return errors.Join(errs...)
}

// expandForNode is like Expand, but a missing value is no error. The property keeps its placeholder, or
// is removed if it has passwords for logins.
func expandForNode(props map[string]string) (out map[string]string, p Providers, missing []placeholderError, err error) {
	if p, err = newProviders(props); err != nil {
		return nil, nil, nil, err
	}
	out, missing = p.expand(props, func(string) bool { return true })
	for _, e := range missing {
		if !errors.As(e.cause, &missingValue{}) {
			return nil, nil, nil, joinErrors(missing)
		}
		if strings.HasSuffix(e.key, "sasl.jaas.config") { // a listener that is added later must not use the placeholder either
			delete(out, e.key)
		}
	}
	return out, p, missing, nil
}

// refuseMissingSecrets returns an error if a placeholder would be a secret that authenticates clients or
// nodes, because anybody could guess it.
func (n *Node) refuseMissingSecrets() error {
	used := append([]string{n.InterBroker}, n.ControllerNames...)
	for _, e := range n.Listeners {
		used = append(used, e.Name)
	}
	return joinErrors(slices.DeleteFunc(slices.Clone(n.missing), func(e placeholderError) bool {
		listener, base, _ := configs.SplitListener(e.key)
		return e.key != "delegation.token.secret.key" && (base != "sasl.jaas.config" || !slices.Contains(used, strings.ToUpper(listener)))
	}))
}

// MissingValues returns a warning for each placeholder whose provider has no value.
func (n *Node) MissingValues() (out []string) {
	for _, e := range n.missing {
		out = append(out, e.Error()+": the placeholder is not replaced, as in Apache Kafka")
	}
	return out
}
