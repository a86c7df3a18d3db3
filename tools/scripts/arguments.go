package scripts

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
)

// option is an option of a script. If arg is empty, the option takes no argument.
type option struct {
	name, arg, help string
	optional        bool // the argument may be missing
	number          bool
	repeated        bool // the option may be given several times
}

// standard has the options of every script.
var standard = []option{{name: "help", help: "print the options"}, {name: "version", help: "print the version of Kafka"}}

// arguments are the parsed arguments of a call. The field `values` contains the values of each option,
// in the order of the command line. An option without an argument has the value "".
type arguments struct {
	values map[string][]string
	given  []string // names of the options, in the order of the command line
	words  []string // arguments that belong to no option
}

// parse parses arguments like joptsimple: --name value or --name=value. A single dash is accepted too.
func parse(options []option, args []string) (*arguments, error) {
	a := &arguments{values: map[string][]string{}}
	for i := 0; i < len(args); i++ {
		name, dashed := strings.CutPrefix(args[i], "-")
		if !dashed || name == "" {
			a.words = append(a.words, args[i])
			continue
		}
		if name = strings.TrimPrefix(name, "-"); name == "" {
			break // after --, there are no more options
		}
		name, value, given := strings.Cut(name, "=")
		o := find(options, name)
		switch {
		case o == nil:
			return nil, fmt.Errorf("%s is not a recognized option", name)
		case o.arg == "":
		case !given && o.optional:
			if i+1 < len(args) && !strings.HasPrefix(args[i+1], "-") {
				i++
				value = args[i]
			}
		case !given && i+1 == len(args):
			return nil, fmt.Errorf("Option %s requires an argument", name)
		case !given:
			i++
			value = args[i]
		}
		a.values[name], a.given = append(a.values[name], value), append(a.given, name)
	}
	return a, a.check(options)
}

func find(options []option, name string) *option {
	for _, list := range [][]option{options, standard} {
		for i := range list {
			if list[i].name == name {
				return &list[i]
			}
		}
	}
	return nil
}

// badNumber is the error of an option whose argument is not a number. It is a separate type because
// some scripts print another text for this error.
type badNumber struct{ message string }

func (e badNumber) Error() string { return e.message }

// check returns an error if the argument of a numeric option is not a number, or if an option has
// several values but accepts only one.
func (a *arguments) check(options []option) error {
	for _, o := range options {
		values := a.values[o.name]
		if o.arg != "" && !o.repeated && len(values) > 1 {
			return fmt.Errorf("Found multiple arguments for option %s, but you asked for only one", o.name)
		}
		for _, v := range values {
			if _, err := strconv.ParseInt(v, 10, 64); o.number && err != nil {
				return badNumber{fmt.Sprintf("Cannot parse argument '%s' of option %s", v, o.name)}
			}
		}
	}
	return nil
}

func (a *arguments) has(name string) bool { return len(a.values[name]) > 0 }

// value returns the value of an option, or "" if the option is not given.
func (a *arguments) value(name string) string {
	if !a.has(name) {
		return ""
	}
	return a.values[name][0]
}

// joinAliases adds the values of short options, or of Kafka 3's, after those of the options that they stand for.
func (a *arguments) joinAliases(options ...renamed) {
	for _, o := range options {
		a.values[o.now] = append(a.values[o.now], a.values[o.old]...)
	}
}

// number returns the value of a numeric option, or the default value if the option is not given.
func (a *arguments) number(name string, otherwise int64) int64 {
	if n, err := strconv.ParseInt(a.value(name), 10, 64); err == nil {
		return n
	}
	return otherwise
}

// count returns how many of the options are given.
func (a *arguments) count(names ...string) (n int) {
	for _, name := range names {
		if a.has(name) {
			n++
		}
	}
	return n
}

// only returns the option that is given, or "" if none or several of the options are given.
func (a *arguments) only(names ...string) string {
	if a.count(names...) != 1 {
		return ""
	}
	return names[slices.IndexFunc(names, a.has)]
}

// commaList splits a text at its commas, and removes blanks and empty entries.
func commaList(text string) (out []string) {
	for word := range strings.SplitSeq(text, ",") {
		if word = strings.TrimSpace(word); word != "" {
			out = append(out, word)
		}
	}
	return out
}

// require returns an error if one of the options is missing.
func (a *arguments) require(names ...string) error {
	for _, name := range names {
		if !a.has(name) {
			return usage(`Missing required argument "[%s]"`, name)
		}
	}
	return nil
}

// exclude returns an error if an option is given together with one of the options that it excludes.
func (a *arguments) exclude(name string, others ...string) error {
	for _, other := range others {
		if a.has(name) && a.has(other) {
			return usage(`Option "[%s]" can't be used with option "[%s]"`, name, other)
		}
	}
	return nil
}

// pairs parses the values of an option whose values have the form key=value.
func (a *arguments) pairs(name string) map[string]string {
	out := map[string]string{}
	for _, v := range a.values[name] {
		key, value, _ := strings.Cut(v, "=")
		out[key] = value
	}
	return out
}

func printOptions(w io.Writer, options []option) {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "Option\tDescription\n------\t-----------")
	for _, list := range [][]option{options, standard} {
		for _, o := range list {
			arg := ""
			if o.arg != "" {
				arg = " <" + o.arg + ">"
			}
			fmt.Fprintf(t, "--%s%s\t%s\n", o.name, arg, o.help)
		}
	}
	_ = t.Flush() // write errors are ignored, as fmt.Println does
}
