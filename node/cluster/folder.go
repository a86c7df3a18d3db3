package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const (
	layoutFile    = "cluster.json"
	layoutVersion = 1
	lockFile      = ".lock"
)

// layout is what a cluster must know to open its folder again.
// The folder contains:
//
//	cluster.json                   the layout
//	node-N/metadata, node-N/log-M  the metadata directory and the log directories of node N
//	tls/                           the certificates, which each start writes again
type layout struct {
	Version     int    `json:"version"`
	ClusterID   string `json:"clusterId"`
	Nodes       int    `json:"nodes"`
	Controllers int    `json:"controllers"`
	LogDirs     int    `json:"logDirs"`
	// Formatted is set when all founding voters are formatted. From then on an empty directory is a lost disk.
	Formatted bool         `json:"formatted"`
	Members   []memberInfo `json:"members"`
}

// memberInfo is the stored part of a node.
type memberInfo struct {
	ID         int    `json:"id"`
	Client     string `json:"client,omitempty"`
	Internal   string `json:"internal,omitempty"`
	Controller string `json:"controller,omitempty"`
	// FormerControllers are earlier values of Controller, which the metadata log may still have.
	// The nodes redirect their connections from these addresses.
	FormerControllers []string `json:"formerControllers,omitempty"`
	// FoundingDirectory is the directory id with which a controller was among the first voters.
	// A controller with another id has a new disk, and joins the quorum by itself.
	FoundingDirectory string `json:"foundingDirectory,omitempty"`
}

// MismatchError says that a folder holds another kind of cluster than the options describe.
type MismatchError struct {
	Dir string
	// Nodes is 0 if the folder belongs to a single node.
	Nodes, Controllers, LogDirs int
}

func (e *MismatchError) Error() string {
	if e.Nodes == 0 {
		return fmt.Sprintf("%s is the directory of a single node, not of a cluster: open it with gregor.Start, or choose another Dir", e.Dir)
	}
	return fmt.Sprintf("%s holds a cluster with Nodes %d, Controllers %d and LogDirs %d: give these options, or choose another Dir", e.Dir, e.Nodes, e.Controllers, e.LogDirs)
}

// folder is the directory of a cluster on the real file system. A cluster in memory has one only for certificates.
type folder struct {
	path    string
	kept    bool // it is Options.Dir
	created bool // path did not exist before
	fresh   bool // it held no cluster before
	lock    io.Closer
}

// openFolder returns the folder and its layout, whose members have only ids if the cluster is new.
func openFolder(o Options) (*folder, layout, error) {
	l := layout{Version: layoutVersion, ClusterID: format.NewID().String(), Nodes: o.Nodes, Controllers: o.Controllers, LogDirs: o.LogDirs}
	for i := range o.Nodes + o.Controllers {
		l.Members = append(l.Members, memberInfo{ID: i + 1})
	}
	f := &folder{kept: o.Dir != ""}
	var err error
	switch {
	case f.kept:
		l, err = f.openKept(o.Dir, l)
	case o.InMemory && !o.TLS:
		f.path, err = filepath.Abs("/memory")
	default:
		f.path, err = os.MkdirTemp("", "gregor-")
		if f.created = err == nil; f.created {
			f.path, err = filepath.Abs(f.path)
		}
	}
	if err == nil && strings.Contains(f.path, ",") {
		err = fmt.Errorf("%s has a comma, which separates the directories in log.dirs: choose another directory", f.path)
	}
	if err != nil {
		return nil, l, errors.Join(err, f.close(false))
	}
	return f, l, nil
}

func (f *folder) openKept(dir string, want layout) (l layout, err error) {
	if f.path, err = filepath.Abs(dir); err != nil {
		return l, err
	}
	if err := f.refuseOtherFiles(); err != nil {
		return l, err
	}
	if err := os.MkdirAll(f.path, 0o755); err != nil {
		return l, err
	}
	if f.lock, err = vfs.OS.Lock(filepath.Join(f.path, lockFile)); err != nil {
		if f.created = false; errors.Is(err, vfs.ErrLocked) {
			err = fmt.Errorf("%s is in use by another cluster: stop that one, or choose another directory", f.path)
		}
		return l, err
	}
	l, err = readLayout(f.path)
	if f.fresh = errors.Is(err, fs.ErrNotExist); f.fresh {
		return want, f.save(want) // before any other file, so that the folder opens again after a crash during this start
	}
	f.created = false
	if err == nil && (l.Nodes != want.Nodes || l.Controllers != want.Controllers || l.LogDirs != want.LogDirs) {
		err = &MismatchError{f.path, l.Nodes, l.Controllers, l.LogDirs}
	}
	if err == nil && l.Formatted {
		err = f.checkQuorum(l)
	}
	return l, err
}

// checkQuorum returns an error if too few controllers have their metadata log to elect a leader.
func (f *folder) checkQuorum(l layout) error {
	var lost []string
	controllers := 0
	for _, m := range l.Members {
		if m.Controller == "" {
			continue
		}
		controllers++
		if dir := filepath.Join(nodeFolder(m.ID), metadataFolder); format.LacksMetadataLog(filepath.Join(f.path, dir)) {
			lost = append(lost, dir)
		}
	}
	if controllers-len(lost) > controllers/2 {
		return nil
	}
	return fmt.Errorf("%s has lost the metadata log in %s, so its controllers have no majority: restore it, or choose another directory", f.path, strings.Join(lost, ", "))
}

// refuseOtherFiles returns an error unless the folder is new, empty or that of a cluster.
func (f *folder) refuseOtherFiles() error {
	entries, err := vfs.OS.ReadDir(f.path)
	if f.created = errors.Is(err, fs.ErrNotExist); f.created || err != nil {
		if f.created {
			return nil
		}
		return err
	}
	other := ""
	for _, e := range entries {
		switch name := e.Name; {
		case name == layoutFile:
			return nil
		case name == logdir.MetaFile:
			return &MismatchError{Dir: f.path}
		case name != lockFile && name != "lost+found" && name != layoutFile+".tmp":
			other = name
		}
	}
	if other != "" {
		return fmt.Errorf("%s is not empty (it has %s) and holds no cluster (it has no %s): choose an empty or new directory", f.path, other, layoutFile)
	}
	return nil
}

// Mismatch returns the error for a single node that is given the folder of a cluster, or nil if dir holds no cluster.
func Mismatch(dir string) *MismatchError {
	l, err := readLayout(dir)
	if err != nil {
		return nil
	}
	return &MismatchError{dir, l.Nodes, l.Controllers, l.LogDirs}
}

func readLayout(dir string) (l layout, err error) {
	name := filepath.Join(dir, layoutFile)
	raw, err := os.ReadFile(name)
	if err != nil {
		return l, err
	}
	if err = json.Unmarshal(raw, &l); err == nil && l.Version > layoutVersion {
		return l, fmt.Errorf("%s has version %d, which a newer gregor wrote: use that one", name, l.Version)
	}
	if err == nil && (l.Nodes < 1 || l.Controllers < 0 || len(l.Members) < l.Nodes+l.Controllers) {
		err = errors.New("nodes are missing")
	}
	for i, m := range l.Members {
		if err == nil && m.ID != i+1 {
			err = fmt.Errorf("node %d is in place %d", m.ID, i+1)
		}
	}
	if err != nil {
		return l, fmt.Errorf("%s is damaged (%w): restore it, or choose another directory", name, err)
	}
	return l, nil
}

func (f *folder) save(l layout) error {
	if !f.kept {
		return nil
	}
	raw, err := json.MarshalIndent(l, "", "  ")
	if err != nil {
		return err
	}
	return partlog.ReplaceFile(vfs.OS, filepath.Join(f.path, layoutFile), append(raw, '\n'))
}

// close releases the folder. It deletes a temporary one, and the files of a new cluster that has not started.
func (f *folder) close(started bool) error {
	var errs []error
	if f.kept && f.fresh && !started {
		entries, err := os.ReadDir(f.path)
		errs = append(errs, err)
		for _, e := range entries {
			if name := e.Name(); name == layoutFile || name == tlsFolder || strings.HasPrefix(name, nodePrefix) {
				errs = append(errs, os.RemoveAll(filepath.Join(f.path, name)))
			}
		}
	}
	if f.lock != nil {
		errs = append(errs, f.lock.Close())
	}
	switch {
	case !f.kept && f.created:
		errs = append(errs, os.RemoveAll(f.path))
	case f.fresh && !started:
		errs = append(errs, os.Remove(filepath.Join(f.path, lockFile)))
		if f.created {
			errs = append(errs, os.Remove(f.path))
		}
	}
	return errors.Join(errs...)
}
