package frame

import (
	_ "embed"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/msgspec"
)

// messageText describes every request and response of Kafka 4.4.0. It was generated with
// protocol/msgspec/fromkafka.
//
//go:embed messages.txt
var messageText string

// direction says whether a message is a request or a response.
type direction uint8

const (
	request direction = iota
	response
	directions
)

var directionNames = [directions]string{"request", "response"}

// message is the description of a message, and the shapes of the versions that were used.
type message struct {
	text     string
	head     msgspec.Message // without fields
	versions []atomic.Pointer[shape]
}

// catalog finds messages by direction and API key.
type catalog [directions][]message

// messages is created at the first use. At first, only the first line of each description is parsed.
// The other lines are parsed when the message is used.
var messages = sync.OnceValue(func() *catalog {
	c := new(catalog)
	for d := range c {
		c[d] = make([]message, len(apikey.All()))
	}
	for at := 0; at < len(messageText); {
		end := at + messageEnd(messageText[at:])
		c.add(messageText[at:end])
		at = end
	}
	return c
})

// messageEnd returns the length of the first description in text. The next description begins with a
// line that is not indented.
func messageEnd(text string) int {
	for at := 0; ; {
		line := strings.IndexByte(text[at:], '\n') + 1
		if at += line; line == 0 || at == len(text) {
			return len(text)
		}
		if text[at] != ' ' {
			return at
		}
	}
}

func (c *catalog) add(text string) {
	head, _, _ := strings.Cut(text, "\n")
	m := mustParse(head)
	d := request
	if m.Kind == directionNames[response] {
		d = response
	}
	c[d][m.Key] = message{text: text, head: m, versions: make([]atomic.Pointer[shape], m.Versions.Max+1)}
}

// mustParse parses a part of messageText. It panics on errors; a test parses the whole text.
func mustParse(text string) msgspec.Message {
	m, err := msgspec.Parse(text)
	if err != nil || len(m) != 1 {
		panic(fmt.Sprintf("frame: messages.txt: %v: %.80q", err, text))
	}
	return m[0]
}

// get returns the message of an API key, or nil if there is none.
func (c *catalog) get(d direction, key apikey.Key) *message {
	if key < 0 || int(key) >= len(c[d]) || c[d][key].text == "" {
		return nil
	}
	return &c[d][key]
}

// shapeOf returns the shape of a message in a version, or nil if the message or the version does not
// exist.
func shapeOf(d direction, key apikey.Key, version int16) *shape {
	m := messages().get(d, key)
	if m == nil || !m.head.Versions.Has(version) {
		return nil
	}
	if s := m.versions[version].Load(); s != nil {
		return s
	}
	// Two goroutines may create the same shape at the same time. Their results are equal.
	full := mustParse(m.text)
	s := compile(full.Fields, version, full.Flexible.Has(version))
	m.versions[version].Store(s)
	return s
}

// requestFlexible reports whether requests of the version have header version 2.
func requestFlexible(key apikey.Key, version int16) bool {
	m := messages().get(request, key)
	return m != nil && m.head.Flexible.Has(version)
}

// responseFlexible reports whether responses have header version 1.
func responseFlexible(key apikey.Key, version int16) bool {
	return key != apikey.ApiVersions && requestFlexible(key, version)
}
