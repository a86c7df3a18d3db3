package vfs

import (
	"io/fs"
	"strings"
)

// Rules names the file system that a Mem imitates.
type Rules string

const (
	// Ext4 has no rules beyond those of FS.
	Ext4 Rules = "ext4"
	// APFS is the default of macOS. A name keeps its case, but is found in any case. There is no Volume. APFS also
	// ignores the normalization of Unicode, which is left out because the names of topics are ASCII.
	APFS Rules = "apfs"
	// NTFS is like APFS, with these rules of Microsoft's pages "Naming Files, Paths, and Namespaces" and
	// "FILE_RENAME_INFORMATION":
	//   - Names of devices, names that end with a dot or a space, and some characters are refused.
	//   - An open file cannot be replaced, and a folder that contains one cannot be renamed.
	//   - A file that another program has open cannot be renamed or removed either; see Hold. OS allows both for its own
	//     files, with FILE_SHARE_DELETE.
	NTFS Rules = "ntfs"
)

// defaultRules has the Rules of a new Mem. `make test-disks` sets it with the linker, so that any test runs with each of them.
var defaultRules = string(Ext4)

// WithRules sets the rules of a Mem that is not in use, and returns it.
func (m *Mem) WithRules(r Rules) *Mem {
	m.rules, m.top = r, bareMem{m}
	if r == NTFS {
		m.top = KeepMovable(m.top)
	}
	return m
}

// bareMem is a Mem without openFiles: it refuses what the system would refuse.
type bareMem struct{ *Mem }

// OpenFile implements FS.
func (m *Mem) OpenFile(name string, flag int) (File, error) { return m.top.OpenFile(name, flag) }

// Remove implements FS.
func (m *Mem) Remove(name string) error { return m.top.Remove(name) }

// RemoveAll implements FS.
func (m *Mem) RemoveAll(name string) error { return m.top.RemoveAll(name) }

// Rename implements FS.
func (m *Mem) Rename(oldName, newName string) error { return m.top.Rename(oldName, newName) }

// Hold opens a file as a virus scanner does, until release is called. If the file is not open yet, nobody can open it
// for writing meanwhile. Hold has an effect only with the rules of NTFS.
func (m *Mem) Hold(name string) (release func(), err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.lookup(name)
	if n == nil {
		return nil, pathErr("open", name, fs.ErrNotExist)
	}
	if m.rules != NTFS {
		return func() {}, nil
	}
	n.deniesWrites = n.holders == 0 && n.handles == 0
	n.holders++
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		n.holders--
		n.deniesWrites = false
	}, nil
}

// spelled returns a name as the directory has stored it, or unchanged if it has no such entry.
func (m *Mem) spelled(dir *memNode, name string) string {
	if m.rules == Ext4 || dir.names[name] != nil {
		return name
	}
	for stored := range dir.names {
		if len(stored) == len(name) && strings.EqualFold(stored, name) {
			return stored
		}
	}
	return name
}

// refusesName accepts a colon, because a Mem on Windows has the drive as its first folder.
func (m *Mem) refusesName(name string) bool {
	return m.rules == NTFS &&
		(isDeviceName(name) || strings.ContainsAny(name, `<>"|?*`) || strings.TrimRight(name, ". ") != name)
}

// refusesRename reports whether open files prevent a rename. The target may be nil.
func (m *Mem) refusesRename(n, target *memNode) bool {
	if m.rules != NTFS {
		return false
	}
	containsOpenFile := n.isDir && n.contains((*memNode).isOpen)
	replacesOpenFile := target != nil && target.isOpen()
	return n.isHeld() || containsOpenFile || replacesOpenFile
}

func (n *memNode) isHeld() bool { return n.holders > 0 }
func (n *memNode) isOpen() bool { return n.holders+n.handles > 0 }

// contains reports whether n or anything below it matches.
func (n *memNode) contains(matches func(*memNode) bool) bool {
	for _, c := range n.names {
		if c.contains(matches) {
			return true
		}
	}
	return matches(n)
}
