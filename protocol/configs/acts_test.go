package configs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	quotedKey = regexp.MustCompile(`"[a-z0-9]+(?:\.[a-z0-9]+)*"`)
	typedKey  = regexp.MustCompile(`\bprop\.(\w+)`)
)

// keysNamedInCode returns the keys whose typed names the code of other packages uses, and its strings that look like keys.
func keysNamedInCode(t *testing.T) map[string]bool {
	named, keyOf := map[string]bool{}, map[string]string{}
	for kind := range tables {
		for _, d := range All(Kind(kind)) {
			keyOf[goName(d.Name)] = d.Name
		}
	}
	read := func(path string) {
		src, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, q := range quotedKey.FindAllString(string(src), -1) {
			named[strings.Trim(q, `"`)] = true
		}
		for _, m := range typedKey.FindAllStringSubmatch(string(src), -1) {
			named[keyOf[m[1]]] = true
		}
	}
	for _, dir := range []string{"tools", "node", "broker", "controller", "storage", "groupcoord", "protocol/security/tlsconfig", "protocol/security/login", "protocol/configs/properties"} {
		err := filepath.WalkDir(filepath.Join("..", "..", dir), func(path string, _ fs.DirEntry, err error) error {
			if err == nil && strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				read(path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, file := range []string{"listeners.go", "values.go", "validate_streams.go", "remote_storage.go", "timeouts.go"} {
		read(file)
	}
	return named
}

// The code must read every key that is marked as having an effect. Instead of a broker key, the code
// may read the topic key whose default comes from the broker key. If a setting has keys in several
// units, such as log.roll.ms and log.roll.hours, it is enough to read the key with the smallest unit.
func TestKeysWithAnEffectAreRead(t *testing.T) {
	named := keysNamedInCode(t)
	for _, d := range All(Topic) {
		if d.Acts && !named[d.Name] {
			t.Errorf("topic key %s is marked as having an effect, and no code reads it", d.Name)
		}
		for _, s := range d.Synonyms {
			named[s.Name] = named[s.Name] || d.Acts
		}
	}
	for _, d := range All(Broker) {
		head := len(d.Synonyms) > 0 && named[d.Synonyms[0].Name]
		if d.Acts && !named[d.Name] && !head {
			t.Errorf("broker key %s is marked as having an effect, and no code reads it", d.Name)
		}
	}
}

// readWithoutEffect are keys that the code reads although they are marked as having no effect. For
// example, gregor refuses to start with an authorizer and a principal.builder.class that it does not have.
var readWithoutEffect = map[string]bool{
	"internal.segment.bytes": true, "metric.reporters": true, "principal.builder.class": true, "group.share.persister.class.name": true,
	"alter.config.policy.class.name": true, "create.topic.policy.class.name": true, "ssl.engine.factory.class": true, "ssl.trustmanager.algorithm": true,
	"client.quota.callback.class":        true,
	"socket.connection.setup.timeout.ms": true, // gregor init writes it for clients
}

// Each key that the code reads must be marked as having an effect. Otherwise gregor would warn at its
// start that the key has no effect.
func TestKeysThatAreReadHaveAnEffect(t *testing.T) {
	named := keysNamedInCode(t)
	for _, kind := range []Kind{Broker, Topic, Group} {
		for _, d := range All(kind) {
			if named[d.Name] && !d.Acts && !readWithoutEffect[d.Name] {
				t.Errorf("%s is read by the code and marked as without effect", d.Name)
			}
		}
	}
}

// The description of a key without effect says why it has none, or what gregor does instead.
func TestKeysWithoutEffectHaveAReason(t *testing.T) {
	for kind := range tables {
		for _, d := range All(Kind(kind)) {
			if !d.Acts && !strings.Contains(d.Doc, "gregor") {
				t.Errorf("%s has no effect: its description must say why, with the name gregor: %s", d.Name, d.Doc)
			}
		}
	}
}
