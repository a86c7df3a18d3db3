package principal

import (
	"strings"
	"testing"
)

// Other controllers accept only version 0, and would skip tagged fields.
func TestGroupsHaveTheirOwnVersion(t *testing.T) {
	named, _ := NewGroups([]string{"b", "a", "b"})
	for groups, prefix := range map[Groups]string{"": "\x00\x00\x05User", named: "\x27\x10\x05a\x00b\x00", NoGroups: "\x27\x10\x02-", UnknownGroups: "\x27\x10\x02?"} {
		p := Principal{Type: User, Name: "alice", Groups: groups}
		if got, err := Parse(p.Bytes()); got != p || err != nil || !strings.HasPrefix(string(p.Bytes()), prefix) {
			t.Errorf("%q is encoded as %q, and read as %q: %v", groups, p.Bytes(), got.Groups, err)
		}
	}
}
