package properties

import (
	"errors"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs"
)

// Kafka takes a placeholder without a provider for plain text. In a secret, anybody could guess that text.

// leftover matches a placeholder or ${NAME} that is a whole secret or a whole option. Within a secret, it matches only
// one with the usual characters, so that it spares generated passwords.
var leftover = lazyregexp.New(`(?:^|["'=])\$\{[A-Za-z_][\w.-]*(?::[^}]*)?\}(?:$|["';,\]\s])|` +
	`\$\{[A-Za-z][\w.-]*:[\w./:\\ -]+\}`)

// errNoProvider names no part of the value, which may be a real password.
var errNoProvider = errors.New("a placeholder ${…} has no provider, so anybody could guess the secret: add the " +
	"provider to config.providers; if the secret really has this text, let a provider supply it")

// HasPlaceholder reports whether a secret contains a placeholder that was not replaced.
func HasPlaceholder(secret string) bool { return leftover.MatchString(secret) }

func isPassword(key string) bool {
	d, known := configs.Lookup(configs.Broker, key)
	return known && d.Sensitive
}

// mayBeSecret includes the keys of the remote storage's plug-in, which have no types.
func mayBeSecret(key string) bool { return isPassword(key) || strings.HasPrefix(key, "rsm.config.") }

// lacksProvider reports whether a value has a placeholder that none of the providers would replace.
func (p Providers) lacksProvider(value string) bool {
	return HasPlaceholder(placeholder.ReplaceAllStringFunc(value, func(found string) string {
		if _, known := p[placeholder.FindStringSubmatch(found)[1]]; known {
			return "value"
		}
		return found
	}))
}

// expandForNode is expand, but a secret with a placeholder that has no provider is an error. A stored secret is used
// despite errors, so its placeholders get substitutes too.
func (p Providers) expandForNode(props map[string]string, selected func(key string) bool) (map[string]string, Unresolved) {
	out, errs := p.expand(props, selected)
	for _, key := range sortedKeys(props) {
		if !selected(key) || !mayBeSecret(key) || !p.lacksProvider(props[key]) {
			continue
		}
		errs = append(errs, placeholderError{key: key, cause: errNoProvider})
		out[key] = leftover.ReplaceAllStringFunc(out[key], func(found string) string {
			inner := found[strings.Index(found, "${") : strings.LastIndex(found, "}")+1]
			return strings.Replace(found, inner, placeholderError{key: key, placeholder: inner}.substitute(), 1)
		})
	}
	return out, errs
}
