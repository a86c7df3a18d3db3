package login

import (
	"fmt"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// propertyReference matches ${name}. It also matches ${{text}}, which Java leaves as it is.
var propertyReference = lazyregexp.New(`\$\{\{.*?(?:\}\}|$)|\$\{[^}]*\}`)

// expandJavaProperties replaces the references to Java's system properties in the values of options.
func expandJavaProperties(section []sasl.LoginModule, system map[string]string) error {
	for _, m := range section {
		for option, value := range m.Options {
			expanded, complete := expandProperties(value, system)
			if !complete { // the message has no name, because the text may be a part of a password
				return fmt.Errorf("the option %s refers to a system property that is not set: add -Dname=value to KAFKA_OPTS", option)
			}
			m.Options[option] = expanded
		}
	}
	return nil
}

// expandProperties replaces the references to system properties in a text, and reports whether all of them are set.
func expandProperties(text string, system map[string]string) (expanded string, complete bool) {
	complete = true
	expanded = propertyReference.ReplaceAllStringFunc(text, func(found string) string {
		switch {
		case strings.HasPrefix(found, "${{"):
			return found
		case found == "${/}":
			return system["file.separator"]
		}
		value, set := system[found[2:len(found)-1]]
		complete = complete && set
		return value
	})
	return expanded, complete
}
