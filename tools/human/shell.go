package human

import "github.com/gregorbroker/gregor/internal/lazyregexp"

var shellWord = lazyregexp.New(`^[\w:][\w@%+=:,./-]*$`)

// ShellWordOr returns a name if a command may contain it, or else the placeholder. Clients choose the names, and
// operators paste the command.
func ShellWordOr(name, placeholder string) string {
	if shellWord.MatchString(name) {
		return name
	}
	return placeholder
}
