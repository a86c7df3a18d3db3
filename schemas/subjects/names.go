package subjects

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Names of contexts. Each context has its own subjects and ids.
const (
	DefaultContext = "."
	anyContext     = "*"
	// globalScope has the settings that apply to all contexts.
	globalScope = ":.__GLOBAL:"
)

const maxNameBytes = 1024

// Split returns the context of a subject such as :.eu:orders, and its name there.
func Split(subject string) (context, name string) {
	if !strings.HasPrefix(subject, ":.") && !strings.HasPrefix(subject, ":*:") {
		return DefaultContext, subject
	}
	context, name, _ = strings.Cut(subject[1:], ":")
	return context, name
}

func contextOf(subject string) string {
	context, _ := Split(subject)
	return context
}

func join(context, name string) string {
	if context == DefaultContext {
		return name
	}
	return ":" + context + ":" + name
}

// Qualify returns the stored form of a subject. If the subject names no context, it gets that of parent.
func Qualify(subject, parent string) string {
	context, name := Split(subject)
	if name == subject {
		context = contextOf(parent)
	}
	return join(context, name)
}

// IsContext reports whether the scope of a setting is a whole context instead of a subject. The default context is "".
func IsContext(scope string) bool {
	_, name := Split(scope)
	return name == ""
}

func checkScope(scope string) error {
	context, name := Split(scope)
	if len(scope) > maxNameBytes || !utf8.ValidString(scope) || strings.ContainsFunc(scope, unicode.IsControl) ||
		context == anyContext || name == "__GLOBAL" || name == "__EMPTY" || scope != Qualify(scope, "") {
		return errBadSubject(scope)
	}
	return nil
}

func checkSubject(subject string) error {
	if IsContext(subject) || strings.HasPrefix(subject, globalScope) {
		return errBadSubject(subject)
	}
	return checkScope(subject)
}

// Latest is the number that names the newest version of a subject.
const Latest = -1

// ParseVersion parses a version in a path.
func ParseVersion(text string) (int32, error) {
	n, err := strconv.ParseInt(text, 10, 32)
	if strings.EqualFold(text, "latest") || n == Latest {
		return Latest, nil
	}
	if err != nil || n < 1 {
		return 0, errBadVersion(text)
	}
	return int32(n), nil
}
