// Package properties reads Java properties files, and replaces the placeholders of Kafka's config providers (KIP-297).
// Nodes and clients read their files in the same way.
package properties

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/internal/textfile"
)

// maxFileSize is the maximum size of a properties file, in bytes.
const maxFileSize = textfile.MaxSettingsBytes

// ReadFile reads a Java properties file in the same way as Kafka. The file is ISO-8859-1 text with \u
// escapes. If a key occurs several times, its last value applies. Placeholders like ${…} are not
// expanded. Unlike Kafka, ReadFile skips a byte order mark, and also reads UTF-16.
func ReadFile(path string) (map[string]string, error) {
	return readFile(path, func(text []byte) []byte { return text })
}

// exported matches a property that is written like a variable of the shell.
var exported = lazyregexp.New(`(?m)^[ \t]*export[ \t]+([\w.]+=)(?:"([^"\n]*)"[ \t\r]*$|'([^'\n]*)'[ \t\r]*$)?`)

// librdkafkaLine matches the keys of librdkafka whose values may have a backslash or a letter outside ASCII.
var librdkafkaLine = lazyregexp.New(`(?m)^[ \t]*(?:sasl\.(?:username|password|oauthbearer\.client\.secret|kerberos\.keytab)|(?:ssl|https)\.(?:ca|certificate|key)\.location)[ \t]*[=:][^\r\n]*`)

// ReadClientFile is like ReadFile, but also reads lines such as `export key="value"`. It takes the passwords and paths of
// librdkafka literally, as its tools do.
func ReadClientFile(path string) (map[string]string, error) {
	return readFile(path, func(text []byte) []byte {
		text = []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text))) // ^ matches only after \n
		text = exported.ReplaceAll(text, []byte("$1$2$3"))
		return []byte(librdkafkaLine.ReplaceAllStringFunc(string(text), escape))
	})
}

// escape returns a line that Java reads as the given text in UTF-8. It leaves the letters of another encoding as they are.
func escape(line string) string {
	line = strings.ReplaceAll(line, `\`, `\\`)
	if !utf8.ValidString(line) {
		return line
	}
	var out strings.Builder
	for _, unit := range utf16.Encode([]rune(line)) {
		if unit < utf8.RuneSelf {
			out.WriteByte(byte(unit))
		} else {
			fmt.Fprintf(&out, `\u%04x`, unit)
		}
	}
	return out.String()
}

func readFile(path string, prepare func([]byte) []byte) (map[string]string, error) {
	st, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the configuration: %w", err)
	}
	if st.IsDir() {
		return nil, fmt.Errorf("%s is a directory: name the properties file in it", path)
	}
	if st.Size() > maxFileSize {
		return nil, fmt.Errorf("%s has %d bytes: a properties file has at most %d", path, st.Size(), maxFileSize)
	}
	raw, err := textfile.ReadBytes(path, maxFileSize)
	if err != nil {
		return nil, fmt.Errorf("cannot read the configuration: %w", err)
	}
	char := charset(latin1)
	isUTF16 := textfile.IsUTF16(raw)
	if isUTF16 {
		char = utf8.DecodeRune
	}
	if raw, err = io.ReadAll(textfile.NewReader(bytes.NewReader(raw))); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if isUTF16 && bytes.Contains(raw, []byte("\ufffd")) { // for example, a shell has appended a setting in UTF-8
		return nil, fmt.Errorf("%s begins as UTF-16, but has an incomplete character: save it as UTF-8", path)
	}
	if bytes.Count(raw, []byte{0}) > len(raw)/3 {
		return nil, fmt.Errorf("%s is binary, or UTF-16 without a byte order mark: save it as UTF-8", path)
	}
	props, err := parseProperties(prepare(raw), char)
	if err != nil {
		return nil, fmt.Errorf("%s is not a properties file: %w", path, err)
	}
	for k, v := range props {
		props[k] = trim(v)
	}
	return props, nil
}

// trim removes spaces and control characters at both ends of a value, as Kafka does.
func trim(s string) string { return strings.TrimFunc(s, func(r rune) bool { return r <= ' ' }) }

// Override sets properties in the map props. Each element of list has the form key=value, like the
// argument of --override in kafka-server-start.
func Override(props map[string]string, list []string) error {
	for _, kv := range list {
		k, v, ok := strings.Cut(kv, "=")
		if k = strings.TrimSpace(k); !ok || k == "" {
			return fmt.Errorf("--override %q: write it as key=value", kv)
		}
		props[k] = trim(v)
	}
	return nil
}
