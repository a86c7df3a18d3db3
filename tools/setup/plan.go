package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs/properties"
)

// Plan is the result of a request, before it is written.
type Plan struct {
	Cluster  Cluster
	IsNew    bool
	Added    []Node
	Changes  []Change
	Warnings []string
	Expiry   time.Time // of the first of the written certificates; zero if there is none

	request   Request
	before    Cluster
	authority authority
}

// Change is a file that a plan creates or replaces.
type Change struct {
	Name     string // relative to the cluster's folder, with slashes
	Replaces bool
	content  string
}

func (p *Plan) warn(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

// exists is true in doubt, so that no file is replaced by mistake.
func (p *Plan) exists(name string) bool {
	_, err := os.Lstat(p.path(name))
	return !errors.Is(err, fs.ErrNotExist)
}

func (p *Plan) put(name, content string) {
	p.Changes = append(p.Changes, Change{name, p.exists(name), content})
}

func (p *Plan) putIfMissing(name, content string) {
	if !p.exists(name) {
		p.put(name, content)
	}
}

// update creates a file, or changes the properties that differ between two versions of it.
// If the operator has edited the line of such a property, it keeps the line and warns.
func (p *Plan) update(name string, before, after file) error {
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
	lines := slices.Collect(strings.Lines(string(stored)))
	former, wanted := before.values(), after.values()
	for _, key := range changedKeys(former, wanted) {
		formerLine, wantedLine := set(key, former[key]).text(), set(key, wanted[key]).text()
		i := slices.IndexFunc(lines, func(l string) bool { return strings.TrimSpace(l) == formerLine })
		value := strings.TrimSpace(actual[key])
		isEdited := i < 0 || value != former[key]
		switch {
		case value == wanted[key]:
		case isEdited && wanted[key] == "":
			p.warn("%s keeps its edited %s, which the larger cluster does not need", name, key)
		case isEdited:
			p.warn("%s keeps its edited %s; the larger cluster would have %s", name, key, wanted[key])
		case wanted[key] == "":
			lines[i] = ""
		default:
			lines[i] = strings.Replace(lines[i], formerLine, wantedLine, 1)
		}
	}
	if content := strings.Join(lines, ""); content != string(stored) {
		p.put(name, content)
	}
	return nil
}

// Write makes the changes. Only the owner can read the files and folders, because nearly all contain a secret.
func (p *Plan) Write() error {
	for _, c := range p.Changes {
		if err := replaceFile(p.path(c.Name), c.content); err != nil {
			return fmt.Errorf("%w; correct that, and repeat the command", err)
		}
	}
	return nil
}

// replaceFile renames a complete file into place, because a node may be reading its certificate from there.
func replaceFile(path, content string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".init-") // with the mode 0600
	if err != nil {
		return err
	}
	_, err = f.WriteString(content)
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // the first error says more
	}
	return err
}
