package web

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/console/health"
)

// Command is a command line of gregor. Its methods return a changed copy. No value can become a flag.
type Command struct {
	name     string // such as "topic create"
	operands []string
	flags    []string
	input    string
	secret   bool // the input is not shown
}

// Gregor returns a command such as Gregor("topic create", name).
func Gregor(name string, operands ...string) Command { return Command{name: name, operands: operands} }

// Flag adds --name value for each value that is not "".
func (c Command) Flag(name string, values ...string) Command {
	for _, value := range values {
		if value != "" {
			c.flags = append(slices.Clip(c.flags), "--"+name, value)
		}
	}
	return c
}

// Number adds --name with a decimal number from 0, unless the value is "". It returns false for any other value.
func (c Command) Number(name, value string) (Command, bool) {
	n, err := strconv.ParseUint(value, 10, 31)
	if err != nil {
		return c, value == ""
	}
	return c.Flag(name, strconv.FormatUint(n, 10)), true
}

// Switch adds --name if `on` is true.
func (c Command) Switch(name string, on bool) Command {
	if on {
		c.flags = append(slices.Clip(c.flags), "--"+name)
	}
	return c
}

// Input sets the standard input. The command line shows it, unless it is secret or large.
func (c Command) Input(text string, secret bool) Command {
	c.input, c.secret = text, secret
	return c
}

// args returns the arguments after the program's name.
func (c Command) args(moreFlags []string) []string {
	if slices.ContainsFunc(c.operands, func(s string) bool { return strings.HasPrefix(s, "-") }) {
		return slices.Concat(strings.Fields(c.name), c.flags, moreFlags, []string{"--"}, c.operands)
	}
	return slices.Concat(strings.Fields(c.name), c.operands, c.flags, moreFlags)
}

// Line returns the command for bash or zsh.
func (s *Site) Line(c Command) string {
	line := "gregor"
	for _, arg := range c.args(s.ClientFlags) {
		line += " " + quote(arg)
	}
	if len(c.input) >= largeJobBytes {
		return line + " < FILE"
	}
	if c.input != "" && !c.secret {
		return "printf %s " + quote(c.input) + " | " + line
	}
	return line
}

var plainWord = lazyregexp.New(`^[\w@%+:,./-][\w@%+=:,./-]*$`)

func quote(arg string) string {
	switch {
	case plainWord.MatchString(arg):
		return arg
	case Text(arg) == arg:
		return "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
	}
	var out strings.Builder
	for _, b := range []byte(arg) { // bytes, because \u depends on the shell's locale
		switch {
		case b == '\n':
			out.WriteString(`\n`)
		case b < ' ' || b > '~' || b == '\\' || b == '\'':
			fmt.Fprintf(&out, `\x%02x`, b)
		default:
			out.WriteByte(b)
		}
	}
	return "$'" + out.String() + "'"
}

// run runs a command in this process, with the user's connection.
func (s *Site) run(ctx context.Context, u *User, state *health.State, c Command, stdout, stderr io.Writer) error {
	root := s.Commands()
	root.SetArgs(c.args(nil))
	root.SetIn(strings.NewReader(c.input))
	root.SetOut(stdout)
	root.SetErr(stderr)
	if err := root.ExecuteContext(cli.WithConnection(ctx, dial.Connection{Brokers: state.Seeds, Dialer: u.Connection.Dialer, Registry: u.Connection.Registry})); err != nil {
		return explainedError{cli.WithFixes(ctx, c.name, err), err}
	}
	return nil
}

// Ask runs a command that changes nothing, and returns its JSON output. It returns a partial result with its error.
// The command opens its own connections, so a list that must be fast calls the command's functions with r.Client.
func Ask[T any](r *Request, c Command) ([]T, error) {
	return decodeOutput[T](r.Context(), r.Site, r.User, r.Health(), c)
}

func decodeOutput[T any](ctx context.Context, s *Site, u *User, state *health.State, c Command) (out []T, _ error) {
	var stdout bytes.Buffer
	err := s.run(ctx, u, state, c.Flag("output", "json"), &stdout, io.Discard)
	for decoder := json.NewDecoder(&stdout); decoder.More(); {
		var one T
		if bad := decoder.Decode(&one); bad != nil {
			return out, errors.Join(err, fmt.Errorf("the output of gregor %s: %w", c.name, bad))
		}
		out = append(out, one)
	}
	return out, err
}
