package configs

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// ParseRequiredClaim reads an element of gregor.oauthbearer.required.claims, which is name=value or name=one|other.
// A value that contains a bar is in double quotes.
func ParseRequiredClaim(text string) (name string, values []string, err error) {
	name, list, _ := strings.Cut(text, "=")
	rest := claimValue.ReplaceAllStringFunc("|"+list, func(found string) string {
		value := trim(found[1:])
		if strings.HasPrefix(value, `"`) {
			value = value[1 : len(value)-1]
		}
		values = append(values, value)
		return ""
	})
	name = trim(name)
	isExpression := strings.HasPrefix(name, "@") || strings.HasPrefix(list, "=") || strings.HasSuffix(name, "!")
	if rest != "" || name == "" || isExpression || slices.Contains(values, "") {
		return "", nil, fmt.Errorf(`%q is not a claim with its values: write name=value, name=one|other, or name="with|bar"`, text)
	}
	isPrefix := func(value string) bool { return slices.Contains(auth0Prefixes, value) }
	if name == "sub" && slices.ContainsFunc(values[:len(values)-1], isPrefix) {
		return "", nil, fmt.Errorf(`%q matches no subject of Auth0, because a bar separates values: write sub="auth0|123"`, text)
	}
	return name, values, nil
}

// claimValue matches a bar and the value after it.
var claimValue = lazyregexp.New(`\|\s*(?:"[^"]*"\s*|[^|"\s][^|]*)`)

// auth0Prefixes are common beginnings of Auth0's subjects, before the first bar.
var auth0Prefixes = []string{"auth0", "google-oauth2", "samlp", "waad", "windowslive"}

// claimList accepts a List whose elements ParseRequiredClaim can read.
type claimList struct{}

func (claimList) check(name string, value any) error {
	previous := ""
	for _, text := range value.([]string) {
		claim, _, err := ParseRequiredClaim(text)
		if err != nil {
			return plainly(name, name+": "+err.Error())
		}
		// The commas of a distinguished name, such as an LDAP group, would make claims that no token has.
		if strings.Count(previous, "=") > 1 && slices.Contains(nameAttributes, strings.ToUpper(claim)) {
			return plainly(name, fmt.Sprintf("%s: a value cannot contain a comma, so %q would be another claim: "+
				"let the provider send a short name instead of the distinguished name", name, text))
		}
		previous = text
	}
	return nil
}

var nameAttributes = []string{"CN", "OU", "O", "DC", "L", "ST", "C"}
