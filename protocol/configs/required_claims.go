package configs

import (
	"fmt"
	"slices"
	"strings"
)

// ParseRequiredClaim reads an element of gregor.oauthbearer.required.claims, which is name=value or name=one|other.
func ParseRequiredClaim(text string) (name string, values []string, err error) {
	name, list, _ := strings.Cut(text, "=")
	for value := range strings.SplitSeq(list, "|") {
		values = append(values, trim(value))
	}
	name = trim(name)
	isExpression := strings.HasPrefix(name, "@") || strings.HasPrefix(list, "=") || strings.HasSuffix(name, "!")
	if name == "" || isExpression || slices.Contains(values, "") {
		return "", nil, fmt.Errorf("%q is not a claim with its values: write name=value, or name=one|other", text)
	}
	return name, values, nil
}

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
