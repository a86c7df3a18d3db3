package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Plan is the result of a request, before it is written.
type Plan struct {
	Cluster  Cluster
	IsNew    bool
	Added    []Node
	Removed  []Node
	Step     Step // that the requested rotation has reached
	IsIdle   bool // no rotation was under way that the request could finish or cancel
	Changes  []Change
	Warnings []string
	Expiry   time.Time // of the first of the written certificates; zero if there is none

	request   Request
	before    Cluster
	named     []int // the ids of the nodes that the request names
	authority authority
	needsRoot bool              // a ca.pem without a root would lock out running applications
	passwords map[string]string // of the users whose password is being rotated
	inCluster []func(*runningCluster) error
}

// Change is a file that a plan creates or replaces.
type Change struct {
	Name      string // relative to the cluster's folder, with slashes
	Replaces  bool
	content   string
	movedFrom string // the file that gets this name, instead of a content
}

func (p *Plan) warn(format string, args ...any) {
	if line := fmt.Sprintf(format, args...); !slices.Contains(p.Warnings, line) {
		p.Warnings = append(p.Warnings, line)
	}
}

// exists is true in doubt, so that no file is replaced by mistake.
func (p *Plan) exists(name string) bool {
	_, err := os.Lstat(p.path(name))
	return !errors.Is(err, fs.ErrNotExist)
}

func (p *Plan) put(name, content string) {
	p.Changes = append(p.Changes, Change{Name: name, Replaces: p.exists(name), content: content})
}

func (p *Plan) putIfMissing(name, content string) {
	if !p.exists(name) {
		p.put(name, content)
	}
}

func (p *Plan) putIfDifferent(name, content string) {
	if stored, err := os.ReadFile(p.path(name)); err != nil || string(stored) != content {
		p.put(name, content)
	}
}

// Write makes the changes. Only the owner can read the files and folders, because nearly all contain a secret.
func (p *Plan) Write() error {
	if err := p.changeUsers(); err != nil {
		return err
	}
	for _, c := range p.Changes {
		var err error
		if c.movedFrom != "" {
			err = os.Rename(p.path(c.movedFrom), p.path(c.Name))
		} else {
			err = replaceFile(p.path(c.Name), c.content)
		}
		if err != nil {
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
