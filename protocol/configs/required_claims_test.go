package configs

import (
	"strings"
	"testing"
)

func TestRequiredClaimsWithDistinguishedNames(t *testing.T) {
	for text, isValid := range map[string]bool{
		"groups=CN=kafka,OU=groups,DC=example": false,
		"groups=cn=kafka, ou=groups":           false,
		"groups=CN=kafka,tenant=ours":          true,
		"tenant=ours,ou=sales":                 true,
	} {
		if err := (claimList{}).check("key", strings.Split(text, ",")); (err == nil) != isValid {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestValuesOfARequiredClaim(t *testing.T) {
	for text, want := range map[string]string{
		"role = reader |\n writer":       "reader,writer",
		`sub="auth0|1"| "samlp|a|b"|ann`: "auth0|1,samlp|a|b,ann",
		"provider=auth0|okta":            "auth0,okta",
		"sub=auth0|1":                    "",
		`sub="auth0|1`:                   "",
		`sub="a"b`:                       "",
		`sub= "a`:                        "",
		"sub=a||b":                       "",
		"sub=a|":                         "",
		"sub":                            "",
	} {
		if _, values, err := ParseRequiredClaim(text); strings.Join(values, ",") != want || (err == nil) != (want != "") {
			t.Errorf("%s: %q, %v", text, values, err)
		}
	}
}
