package principal

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Group is the type of the principals that match the members of a group.
const Group = "Group"

// IsGroup reports whether the principal of an ACL, such as "Group:ops", is a group.
func IsGroup(principal string) bool { return strings.HasPrefix(principal, Group+":") }

// Groups is the set of a client's groups. It is a string, so that a Principal can be the key of a cache. The names
// are sorted, and each ends with a zero byte.
type Groups string

const (
	// UnknownGroups is for a client that may be in any group.
	UnknownGroups Groups = "?"
	// NoGroups is empty like the zero value, but only a controller that knows groups accepts it in a forwarded request.
	NoGroups Groups = "-"
)

// maxGroupsBytes bounds the memory for the groups of a connection, and the time of a decision.
const maxGroupsBytes = 32 << 10

// NewGroups returns the set of the given names.
func NewGroups(names []string) (Groups, error) {
	var b strings.Builder
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if name == "" || strings.Contains(name, "\x00") {
			return "", errors.New("the name of a group must be a text that is not empty and has no zero byte")
		}
		if b.WriteString(name + "\x00"); b.Len() > maxGroupsBytes {
			return "", fmt.Errorf("the names of the groups have more than %d bytes: let the identity provider send fewer", maxGroupsBytes)
		}
	}
	return Groups(b.String()), nil
}

// Any reports whether f returns true for the name of a group. UnknownGroups has no names.
func (g Groups) Any(f func(name string) bool) bool {
	for name, rest, ok := strings.Cut(string(g), "\x00"); ok; name, rest, ok = strings.Cut(rest, "\x00") {
		if f(name) {
			return true
		}
	}
	return false
}
