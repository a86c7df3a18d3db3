package transfer

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/admin/user"
)

var appReadsT = acl.Binding{Resource: onTopic, Name: "t", Pattern: literal, Principal: "User:app", Host: "*", Operation: 3, Permission: allow}

// The digests are those that the code of earlier releases computes.
func TestStoredFactsKeepTheirMeaning(t *testing.T) {
	o := ownership{NewAccessHistory(nil), "source"}
	key := user.StoredCredential{User: "app", Mechanism: 1, Keys: []byte("keys")}
	store := func(digest string) {
		data, _ := hex.DecodeString(digest)
		o.history.stored[fact(data)] = true
	}
	store("06e7f28b0522b93bad5b3be64ec0d174")
	store("b3c0935e07c6dd608d309785c94ca02f")
	if o.ownsACL(appReadsT) || o.ownsPassword(key) || o.history.Follows("source") {
		t.Error("the mirror owns what the source has merely had")
	}
	store("8ac599009896df74d85d85ec91ecd438")
	store("4ca89b8d2a95c181245844c3bb6674f7")
	store("09322cc65f5c6e501f3117d029ba1ea5")
	if !o.ownsACL(appReadsT) || !o.followsSource(key) || !o.history.Follows("source") {
		t.Error("the mirror does not own what it has given")
	}
	store("0e93c0fdf26f125410a84ee23e38346e")
	if o.followsSource(key) {
		t.Error("a moved user follows a source that has deleted it")
	}
}

func TestOwnershipOfAnACLEndsWithItsRemoval(t *testing.T) {
	o := ownership{NewAccessHistory(nil), "source"}
	for life := range 3 {
		for _, statement := range []string{gaveACL, tookACL} {
			o.history.add(o.aclFact(statement, appReadsT))
			if owns := o.ownsACL(appReadsT); owns != (statement == gaveACL) {
				t.Fatalf("in life %d, after %q: %v", life, statement, owns)
			}
		}
	}
}

// credentialsOf turns "a b" into keys for the user app, one for each mechanism. "-" leaves a mechanism out, and "?" hides its keys.
func credentialsOf(keys string) (list []user.StoredCredential) {
	for i, key := range strings.Fields(keys) {
		c := user.StoredCredential{User: "app", Mechanism: int8(i + 1)}
		if key != "?" {
			c.Keys = []byte(key)
		}
		if key != "-" {
			list = append(list, c)
		}
	}
	return list
}

func TestMirrorChangesOnlyThePasswordsThatItHasSet(t *testing.T) {
	moved := AccessOptions{Moved: Moved{Topics: []string{"t"}}}
	for name, c := range map[string]struct {
		options                   AccessOptions
		source, destination, gave string
		want                      string // "+" precedes a key that is set, and "-" one that is removed
	}{
		"new":                        {source: "a b", want: "+a+b"},
		"changed":                    {source: "new", destination: "old", gave: "old", want: "+new-old"},
		"deleted":                    {destination: "a", gave: "a", want: "-a"},
		"the operator's":             {source: "new", destination: "own"},
		"the operator's, deleted":    {destination: "own"},
		"no bypass":                  {source: "- b", destination: "own"},
		"beside the operator's":      {source: "new", destination: "old own", gave: "old", want: "-old"},
		"hidden by the source":       {source: "?"},
		"hidden by the destination":  {source: "a b", destination: "?"},
		"lost source":                {options: AccessOptions{SourceIsLost: true}, destination: "a", gave: "a"},
		"the mirror's login":         {options: AccessOptions{Login: "app"}, destination: "a", gave: "a"},
		"--remove-access":            {options: AccessOptions{Remove: true}, source: "new", destination: "own", want: "+new-own"},
		"moved, changed":             {options: moved, source: "new", destination: "old", gave: "old", want: "+new-old"},
		"moved, deleted":             {options: moved, destination: "a", gave: "a"},
		"moved, deleted by operator": {options: moved, source: "a", gave: "a"},
	} {
		c.options.History = NewAccessHistory(nil)
		state := &accessCopy{AccessOptions: c.options, owned: ownership{history: c.options.History},
			present: []acl.Binding{appReadsT}, deleted: map[string]bool{}}
		for _, key := range credentialsOf(c.gave) {
			state.History.add(state.owned.passwordFact(gavePassword, key))
		}
		got := ""
		for _, change := range (userComparison{state, byUser(credentialsOf(c.source)), byUser(credentialsOf(c.destination))}).changes() {
			for _, key := range change.set {
				got += "+" + string(key.Keys)
			}
			for _, key := range change.remove {
				got += "-" + string(key.Keys)
			}
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
