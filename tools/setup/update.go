package setup

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
)

// listenerKeys must change together, or the node cannot start.
var listenerKeys = []string{"listeners", "advertised.listeners", "listener.security.protocol.map"}

// update creates a file, or changes the properties that differ between two versions of it. If the operator has edited
// such a property, it keeps the edit and warns. The function secrets returns the values that replace edits too.
func (p *Plan) update(name string, before, after file, secrets func(actual map[string]string) (file, error)) error {
	if !p.exists(name) {
		p.put(name, after.text())
		return nil
	}
	stored, err := os.ReadFile(p.path(name))
	if err != nil {
		return err
	}
	actual, err := properties.ReadFile(p.path(name))
	if err != nil {
		return err
	}
	forced, err := secrets(actual)
	if err != nil {
		return fmt.Errorf("%s: %w", p.path(name), err)
	}
	changes, former, wanted := forced.values(), before.values(), after.values()
	for _, key := range []string{bootstrapKey, serversKey} {
		value := strings.TrimSpace(actual[key])
		if rest := changeList(value, p.removedAddresses(), ""); value != former[key] && rest != value {
			changes[key] = rest // an edited list keeps its other addresses
			if rest == "" {
				changes[key] = wanted[key]
			}
		}
	}
	for _, key := range changedKeys(former, wanted) {
		_, isDecided := changes[key]
		switch value := strings.TrimSpace(actual[key]); {
		case isDecided, value == wanted[key]:
		case value == former[key]:
			changes[key] = wanted[key]
		case slices.Contains(listenerKeys, key):
			changes[key] = changeList(value, former[key], wanted[key])
			if len(externalEntry.FindAllString(changes[key], -1)) > 1 {
				return fmt.Errorf("%s has your own listener %s: remove it from %s first", p.path(name), externalListener, key)
			}
		case wanted[key] == "":
			p.warn("%s keeps its edited %s, which the changed cluster does not need", name, key)
		default:
			p.warn("%s keeps its edited %s; the changed cluster would have %s", name, key, wanted[key])
		}
	}
	content := string(stored)
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		if strings.TrimSpace(changes[key]) != strings.TrimSpace(actual[key]) {
			content = withProperty(content, key, changes[key])
		}
	}
	if content == string(stored) {
		return nil
	}
	if slices.Contains(stored, 0) {
		return fmt.Errorf("%s is in UTF-16: save it as UTF-8", p.path(name))
	}
	p.put(name, content)
	return nil
}

func splitList(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

// changeList applies the difference between two lists to a third one.
func changeList(list, before, after string) string {
	former, wanted := splitList(before), splitList(after)
	items := slices.DeleteFunc(splitList(list), func(item string) bool {
		return slices.Contains(former, item) && !slices.Contains(wanted, item)
	})
	for _, item := range wanted {
		if !slices.Contains(former, item) && !slices.Contains(items, item) {
			items = append(items, item)
		}
	}
	if slices.Equal(items, splitList(list)) {
		return list
	}
	return strings.Join(items, ",")
}

var (
	lineEnd = lazyregexp.New(`\r\n?|\n`)
	// logicalLine matches a byte order mark, a comment, or a property with its continued lines.
	logicalLine = lazyregexp.New(`(?s)^\x{feff}|([ \t]*[#!][^\r\n]*|(\\\r\n|\\.|[^\\\r\n])*)(\r\n?|\n)?`)
)

// withProperty replaces or appends a property in the text of a file. An empty value removes the property.
func withProperty(text, key, value string) string {
	end := "\n"
	if found := lineEnd.FindAllString(text, 1); found != nil {
		end = found[0]
	}
	replacement := ""
	if value != "" {
		replacement = strings.ReplaceAll(set(key, value).text()+"\n", "\n", end)
	}
	property := regexp.MustCompile(`^[ \t]*` + regexp.QuoteMeta(key) + `[ \t=:]`)
	if !slices.ContainsFunc(logicalLine.FindAllString(text, -1), property.MatchString) {
		return strings.TrimSuffix(text, end) + end + replacement
	}
	return logicalLine.ReplaceAllStringFunc(text, func(line string) string {
		if property.MatchString(line) {
			return replacement
		}
		return line
	})
}
