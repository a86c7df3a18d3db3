package kerberos

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/internal/javaregexp"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// Rules turn principals into user names. The first rule that applies counts.
type Rules []rule

// rule is one element of sasl.kerberos.principal.to.local.rules:
//
//	DEFAULT
//	RULE:[<components>:<format>](<filter>)s/<pattern>/<replacement>/g/L
//
// The parts after the brackets are optional.
type rule struct {
	realm      string // only for DEFAULT, which applies to the principals of this realm
	components int    // the rule applies to principals with this number of components; 0 for DEFAULT
	format     string // $0 is the realm, $1 the first component
	filter     *javaregexp.Regexp
	replace    func(string) (string, error)
	changeCase func(string) string
}

// ParseRules parses the elements of sasl.kerberos.principal.to.local.rules.
func ParseRules(texts []string, defaultRealm string) (Rules, error) {
	form := regexp.MustCompile(`^RULE:\[(\d+):([^\]]*)\](?:\(([^)]*)\))?(?:s/([^/]*)/([^/]*)/(g?))?/?([LU]?)$`)
	var out Rules
	for _, text := range texts {
		if text == "DEFAULT" {
			out = append(out, rule{realm: defaultRealm})
			continue
		}
		m := form.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf(`invalid rule %q: write DEFAULT, or a rule such as RULE:[1:$1@$0](.*@EXAMPLE\.COM)s/@.*//`, text)
		}
		r, err := newRule(m[1], m[2], m[3], m[4], m[5], m[6] == "g")
		if err != nil {
			return nil, fmt.Errorf("rule %q: %w", text, err)
		}
		r.changeCase = map[string]func(string) string{"L": toLower, "U": strings.ToUpper}[m[7]]
		if r.components > 0 && !strings.Contains(text, "]()") { // the others apply to no principal
			out = append(out, r)
		}
	}
	return out, nil
}

func newRule(components, format, filter, pattern, replacement string, all bool) (r rule, err error) {
	r.format = format
	if r.components, err = strconv.Atoi(components); err != nil {
		return r, err
	}
	if filter != "" {
		if r.filter, err = javaregexp.Compile(filter); err != nil {
			return r, err
		}
	}
	re, err := javaregexp.Compile(pattern)
	r.replace = func(s string) (string, error) {
		if all {
			return re.ReplaceAll(s, replacement)
		}
		return re.ReplaceFirst(s, replacement)
	}
	return r, err
}

// userOf returns the user name for a principal. As in Kafka, a principal may have one or two components.
func (rules Rules) userOf(n name) (string, error) {
	if len(n.components) == 0 || len(n.components) > 2 || slices.ContainsFunc(n.components, hasSeparator) || hasSeparator(n.realm) {
		return "", errors.New("a principal must be name@REALM or service/host@REALM")
	}
	for _, r := range rules {
		user, applies, err := r.apply(n)
		switch {
		case err != nil:
			return "", fmt.Errorf("sasl.kerberos.principal.to.local.rules: %w", err)
		case applies && hasSeparator(user):
			return "", fmt.Errorf("sasl.kerberos.principal.to.local.rules gives %q: a user name cannot contain / or @", user)
		case applies:
			return user, nil
		}
	}
	return "", errors.New("add a rule to sasl.kerberos.principal.to.local.rules; DEFAULT applies only to the default_realm of krb5.conf")
}

// toLower keeps the dot of İ, as Java does. Otherwise the principal admİn would be the user admin.
func toLower(s string) string { return strings.ToLower(strings.ReplaceAll(s, "İ", "i\u0307")) }

func hasSeparator(s string) bool { return strings.ContainsAny(s, "/@") }

func (r *rule) apply(n name) (user string, applies bool, err error) {
	if r.components == 0 {
		return n.components[0], n.realm == r.realm, nil
	}
	if r.components != len(n.components) {
		return "", false, nil
	}
	if user, err = expand(r.format, n); err != nil {
		return "", false, err
	}
	if r.filter != nil {
		if applies, err = r.filter.Matches(user); !applies {
			return "", false, err
		}
	}
	if user, err = r.replace(user); r.changeCase != nil {
		user = r.changeCase(user)
	}
	return user, true, err
}

var reference = lazyregexp.New(`\$\d*`)

// expand replaces $0 with the realm of a principal, and $1 and $2 with its components.
func expand(format string, n name) (out string, err error) {
	parts := append([]string{n.realm}, n.components...)
	out = reference.ReplaceAllStringFunc(format, func(ref string) string {
		i, invalid := strconv.Atoi(ref[1:])
		if invalid != nil || i >= len(parts) {
			err = fmt.Errorf("%s in %q is not a part of %s", ref, format, n)
			return ""
		}
		return parts[i]
	})
	return out, err
}
