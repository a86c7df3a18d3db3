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
