package cluster

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// This file lets gregor's own tests do what operators do, including the mistakes that the other methods refuse.

// WithFiles calls f with the directory of each disk. Files may be changed only while their node is down.
func (c *Cluster) WithFiles(d Disk, f func(fsys vfs.FS, dir string) error) error {
	return c.changeDisks(d, func(_ *member, disks []*faultdisk.Disk) (err error) {
		mount := faultdisk.NewMount(disks)
		defer mount.Close()
		for _, disk := range disks {
			err = errors.Join(err, f(mount, disk.Dir()))
		}
		return err
	})
}

// HoldFiles opens the files whose paths end with a suffix, until release is called. See vfs.Mem.Hold.
func HoldFiles(c *Cluster, d Disk, suffix string) (release func(), err error) {
	var held []func()
	var visit func(m *faultdisk.Mount, dir string)
	visit = func(m *faultdisk.Mount, dir string) {
		entries, _ := m.ReadDir(dir) // the node may rename a folder or a file at any time
		for _, e := range entries {
			if name := dir + "/" + e.Name; e.IsDir {
				visit(m, name)
			} else if strings.HasSuffix(name, suffix) {
				if release, err := m.Hold(name); err == nil {
					held = append(held, release)
				}
			}
		}
	}
	err = c.WithFiles(d, func(fsys vfs.FS, dir string) error {
		visit(fsys.(*faultdisk.Mount), dir)
		return nil
	})
	if err == nil && len(held) == 0 {
		err = fmt.Errorf("no file in memory ends with %q", suffix)
	}
	return func() {
		for _, release := range held {
			release()
		}
	}, err
}

// ObserveReads makes all disks call f for each later read. See faultdisk.Disk.ObserveReads.
func ObserveReads(c *Cluster, f func(faultdisk.Read)) {
	for _, m := range c.all() {
		for _, d := range m.disks {
			d.ObserveReads(f)
		}
	}
}

// ResizeDisk gives disks in memory a size in bytes; 0 means no limit.
func (c *Cluster) ResizeDisk(d Disk, bytes int64) error {
	return c.changeDisks(d, func(_ *member, disks []*faultdisk.Disk) error {
		for _, disk := range disks {
			disk.SetCapacity(bytes)
		}
		return nil
	})
}

// Override changes a property of a node from its next start on.
func (c *Cluster) Override(id int, key, value string) error {
	return c.change([]int{id}, func(members []*member) error {
		next := map[string]string{}
		if old := members[0].overrides.Load(); old != nil {
			maps.Copy(next, *old)
		}
		next[key] = value
		members[0].overrides.Store(&next)
		return nil
	})
}

// Launch starts those of the nodes that are down, and does not wait for them.
func (c *Cluster) Launch(nodes []int) error {
	return c.change(nodes, func(members []*member) error {
		for _, m := range members {
			if m.run.Load().hasEnded() {
				c.launch(m)
			}
		}
		return nil
	})
}

// LoseVoters empties the metadata directory of controllers that are down, also of a majority. They start as new voters.
func (c *Cluster) LoseVoters(controllers []int) error { return c.change(controllers, wipeMetadata) }

// FormatAgain is like LoseVoters, but formats the directories as for a new cluster with the same id.
func (c *Cluster) FormatAgain(controllers []int) error {
	return c.change(controllers, func(members []*member) error {
		if err := wipeMetadata(members); err != nil {
			return err
		}
		return c.formatVoters(members)
	})
}

func wipeMetadata(controllers []*member) error {
	for _, m := range controllers {
		if !m.isController() || !m.run.Load().hasEnded() {
			return fmt.Errorf("node %d is running, or is not a controller", m.ID)
		}
		m.formatted.Store(false)
		if err := m.disks[0].Wipe(); err != nil {
			return err
		}
	}
	return nil
}

// SetClockError sets the system clock of a node ahead of the others, or behind them if ahead is negative. 0 corrects the clock.
func (c *Cluster) SetClockError(id int, ahead time.Duration) error {
	m, err := c.member(id)
	if err == nil {
		m.clockError.Store(int64(ahead))
	}
	return err
}

// SetDiskRules moves the files of a node that is down to another kind of file system.
func SetDiskRules(c *Cluster, d Disk, rules vfs.Rules) error {
	return c.changeDisks(d, func(_ *member, disks []*faultdisk.Disk) error {
		for _, disk := range disks {
			disk.SetRules(rules)
		}
		return nil
	})
}
