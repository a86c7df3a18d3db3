package usage

import (
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// Several stands for any text in a name, as in the result of fair.Family.
const Several = "*"

// maxName is the length, in bytes, at which names are cut.
const maxName = 256

// IsExact reports whether a name is that of one user, client or address, so that a quota can name it.
func IsExact(name string) bool { return name != "" && !strings.Contains(name, Several) }

var nodeClientID = lazyregexp.New(
	`^(gregor-(audit-[0-9*]+|balancer)|broker-[0-9*]+-(probe|fetcher|registry|share|claims|groups|txn|tier))$`)

// IsOfNode reports whether a client id is that of a node's own client, or of a sum of such clients. Commands, the
// console and mirrors are applications.
func IsOfNode(clientID string) bool { return nodeClientID.MatchString(clientID) }

// Shorten cuts a long name. The result does not refer to the memory of a long name.
func Shorten(name string) string {
	if len(name) <= maxName {
		return name
	}
	return strings.ToValidUTF8(name[:maxName], "") + Several
}

// commonName returns the name for a sum of two rows. An empty name is not known.
func commonName(a, b string) string {
	switch {
	case a == "":
		return b
	case b == "" || a == b:
		return a
	}
	return Several
}
