package spec

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs"
)

const (
	// MaxBytes limits the size of one file.
	MaxBytes = 16 << 20
	// maxExpandedBytes limits a file in which each alias is replaced by its value. Each value counts nodeBytes more than its text.
	maxExpandedBytes, nodeBytes = 64 << 20, 16
	// maxValues limits the memory for one file to less than 1 GiB, because the library needs up to 350 bytes for each.
	maxValues = 1_500_000
	// maxDepth ends an alias that contains itself.
	maxDepth = 50

	mergeTag, nullTag = "!!merge", "!!null"
)

var (
	syntaxError  = lazyregexp.New(`(?s)^(?:yaml: )?(?:line (\d+): )?(.*)`)
	unknownAlias = lazyregexp.New(`unknown anchor '(.*)' referenced`)
	// printableKey matches what may be printed of an unknown key. The rest of password:secret is a secret.
	printableKey = lazyregexp.New(`^[\w.-]{0,60}`)
)

// documents returns the root of each document in a file.
func (p *parser) documents(text []byte) (roots []*yaml.Node) {
	if !p.checkCharacters(text) || !p.checkValues(text) {
		return nil
	}
	budget := maxExpandedBytes
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return roots
		case err != nil:
			p.addSyntaxError(text, err)
			return nil
		case !p.expand(&document, 0, &budget):
			return nil
		}
		roots = append(roots, document.Content...)
	}
}

// checkValues counts the characters that can begin a value, because the library builds the whole tree without a limit.
func (p *parser) checkValues(text []byte) bool {
	values := 0
	for _, mark := range []string{",", ":", "?", "[", "{", "- ", "-\t", "-\r", "-\n"} {
		values += bytes.Count(text, []byte(mark))
	}
	if values > maxValues {
		p.Add(p.at(1), "the file has more than %d values: split it", maxValues)
	}
	return values <= maxValues
}

// checkCharacters exists because the library reports no line for a wrong character.
func (p *parser) checkCharacters(text []byte) bool {
	isForbidden := func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if !utf8.Valid(line) || bytes.ContainsFunc(line, isForbidden) {
			p.Add(p.at(number), "this line has a control character or another encoding: save the file as UTF-8 text")
			return false
		}
	}
	return true
}

func (p *parser) addSyntaxError(text []byte, err error) {
	if alias := unknownAlias.FindStringSubmatch(err.Error()); alias != nil { // its name may be a misplaced password
		before, _, _ := bytes.Cut(text, []byte("*"+alias[1]))
		p.Add(p.at(1+bytes.Count(before, []byte("\n"))), "this alias has no anchor: define it earlier, or quote a value that begins with *")
		return
	}
	parts := syntaxError.FindStringSubmatch(err.Error())
	line, _ := strconv.Atoi(parts[1]) // the library does not number the first line
	p.Add(p.at(max(line, 1)), "invalid YAML here or below (%s): use only plain spaces, check the indentation, and quote values with *, : or #", parts[2])
}

// expand replaces each alias by its value, and reports whether the document is within the limits.
func (p *parser) expand(n *yaml.Node, depth int, budget *int) bool {
	*budget -= nodeBytes + len(n.Value)
	if *budget < 0 || depth > maxDepth {
		p.Add(p.at(n.Line), "with its aliases expanded, the file exceeds %d MiB or %d levels: split it, or use fewer aliases",
			maxExpandedBytes>>20, maxDepth)
		return false
	}
	var decoded string
	if n.Tag == "!!binary" && n.Decode(&decoded) == nil { // Format writes it for a name that is not UTF-8
		n.Tag, n.Value = "!!str", decoded
	}
	if n.Style&yaml.TaggedStyle != 0 && n.Tag != "!!str" && n.Tag != mergeTag {
		p.Add(p.at(n.Line), "tags are not supported: write the value itself, in quotes if it begins with !")
		return false
	}
	for i, child := range n.Content {
		if child.Kind == yaml.AliasNode {
			n.Content[i] = child.Alias
		}
		if !p.expand(n.Content[i], depth+1, budget) {
			return false
		}
	}
	return true
}

// entry is a mapping that is being read.
type entry struct {
	parser *parser
	at     Position
	keys   []string // in the order of the file
	values map[string]*yaml.Node
	// isBroken suppresses further errors, because most follow from the first.
	isBroken bool
}

func (p *parser) entryOf(n *yaml.Node) *entry {
	e := &entry{parser: p, at: p.at(n.Line), values: map[string]*yaml.Node{}}
	e.at.keys = map[string]int{}
	e.addPairs(n, false)
	return e
}

// addPairs adds the keys of a mapping, and then those that it merges with <<. The first value of a key wins.
func (e *entry) addPairs(n *yaml.Node, isMerged bool) {
	if n.Kind != yaml.MappingNode && n.Tag != nullTag {
		e.fail("", "expected keys and values: write KEY: VALUE, with a space after the colon")
		return
	}
	var merged []*yaml.Node
	for pair := range slices.Chunk(n.Content, 2) {
		key, value := pair[0].Value, pair[1]
		switch {
		case pair[0].Tag == mergeTag:
			merged = append(merged, elementsOf(value)...)
		case e.values[key] == nil:
			e.keys = append(e.keys, key)
			e.values[key] = value
			e.at.keys[key] = pair[0].Line
		case !isMerged:
			e.parser.Add(e.parser.at(pair[0].Line), "the key %s is also in line %d: remove one", printable(key), e.at.keys[key])
		}
	}
	for _, other := range merged {
		e.addPairs(other, true)
	}
}

func printable(key string) string {
	start := printableKey.FindStringSubmatch(key)[0]
	if start != key {
		start += "…"
	}
	return strconv.Quote(start)
}

// elementsOf treats a single value as a list of one.
func elementsOf(n *yaml.Node) []*yaml.Node {
	switch {
	case n == nil:
		return nil
	case n.Kind == yaml.SequenceNode:
		return n.Content
	}
	return []*yaml.Node{n}
}

func (e *entry) fail(key, format string, args ...any) {
	if !e.isBroken {
		e.parser.Add(e.at.Of(key), format, args...)
	}
	e.isBroken = true
}

// allow rejects all other keys.
func (e *entry) allow(keys ...string) {
	for _, key := range e.keys {
		if slices.Contains(keys, key) {
			continue
		}
		fix := configs.NearestOf(keys, printableKey.FindStringSubmatch(key)[0])
		if fix == "" {
			fix = "one of " + strings.Join(keys, ", ")
		}
		e.fail(key, "unknown key %s: write %s", printable(key), fix)
		return
	}
}

func (e *entry) require(key string) {
	if len(elementsOf(e.values[key])) == 0 {
		e.fail(key, "this entry has no %s: add that key with a value", key)
	}
}

// scalar returns a value as it is written, so that no, 1.10 and null remain names.
func (e *entry) scalar(key string, n *yaml.Node) string {
	isMissing := n.Tag == nullTag && (n.Value == "" || n.Value == "~")
	if n.Kind != yaml.ScalarNode || isMissing {
		e.fail(key, "%s needs one value: write it after the colon, and quote a value that has commas", printable(key))
	}
	return n.Value
}

// optional returns nil for a missing key.
func (e *entry) optional(key string) *string {
	if e.values[key] == nil {
		return nil
	}
	return new(e.scalar(key, e.values[key]))
}

// text returns "" only for a missing key.
func (e *entry) text(key string) string {
	value := e.optional(key)
	if value == nil {
		return ""
	}
	if *value == "" || len(*value) > maxTextBytes {
		e.fail(key, "%s is empty or too long: write 1 to %d bytes", key, maxTextBytes)
	}
	return *value
}

func (e *entry) texts(key string) (out []string) {
	for _, n := range elementsOf(e.values[key]) {
		out = append(out, e.scalar(key, n))
	}
	return out
}

// match returns the choice that a word spells. Kafka's tools print both DescribeConfigs and DESCRIBE_CONFIGS.
func (e *entry) match(key, word string, choices []string) string {
	for _, choice := range choices {
		if strings.EqualFold(withoutSeparators.Replace(word), withoutSeparators.Replace(choice)) {
			return choice
		}
	}
	e.fail(key, "%s cannot be %q: write one of %s", key, word, strings.Join(choices, ", "))
	return ""
}

var withoutSeparators = strings.NewReplacer("-", "", "_", "")

func (e *entry) choice(key string, choices ...string) string {
	if e.values[key] == nil {
		return ""
	}
	return e.match(key, e.text(key), choices)
}

func (e *entry) choices(key string, choices []string) (out []string) {
	for _, word := range e.texts(key) {
		out = append(out, e.match(key, word, choices))
	}
	return out
}

func (e *entry) isTrue(key string) bool {
	word := e.choice(key, "true", "false", "yes", "no")
	return word == "true" || word == "yes"
}

// count returns 0 for a missing key.
func (e *entry) count(key string, limit int) int {
	text := e.text(key)
	n, err := strconv.Atoi(text)
	isValid := err == nil && n >= 1 && n <= limit
	if text != "" && !isValid {
		e.fail(key, "%s cannot be %q: write a number from 1 to %d, or remove the key for the cluster's default", key, text, limit)
	}
	return n
}
