package cli

import (
	"context"
	"strings"

	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// CheckUserName catches a principal, as ACLs have it, in place of a user's name. A command that stores something under
// the name gets an error. Other commands only print a notice, so that they can show and remove what is stored.
func CheckUserName(ctx context.Context, name string, stores bool) error {
	prefix, rest, ok := strings.Cut(name, ":")
	if !ok || !strings.EqualFold(prefix, "User") {
		return nil
	}
	const text = "%s: only ACLs have the prefix User:, and here it is a part of the name; write %s"
	if stores {
		return human.Usage(text, name, rest)
	}
	if !IsEmbedded(ctx) {
		command.Notice(text, name, rest)
	}
	return nil
}
