package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/node/faultnet"
)

// Cut cuts the link between two nodes, or between a node and the clients.
func (c *Cluster) Cut(a, b int) error { return c.changeLink(a, b, func() { c.network.Cut(a, b) }) }

// CutOneWay cuts one direction of a link.
func (c *Cluster) CutOneWay(from, to int) error {
	return c.changeMemoryLink(from, to, func() { c.network.CutOneWay(from, to) })
}

// Firewall stops the connections of other nodes to a node, until Heal.
func (c *Cluster) Firewall(id int) error {
	return c.changeMemoryLink(id, faultnet.Clients, func() { c.network.Firewall(id) })
}

// BreakDials stops the new connections of other nodes to a node, until Heal.
func (c *Cluster) BreakDials(id int, f faultnet.DialFault) error {
	return c.changeLink(id, faultnet.Clients, func() { c.network.BreakDials(id, f) })
}

// StallConnections stalls the open connections of a link.
func (c *Cluster) StallConnections(a, b int, d time.Duration) error {
	if d < 0 {
		return fmt.Errorf("the duration %v is negative: give 0 or more", d)
	}
	return c.changeMemoryLink(a, b, func() { c.network.Stall(d, a, b) })
}

// SetLink sets the latency and the rate of a link.
func (c *Cluster) SetLink(a, b int, l faultnet.Link) error {
	if l.Latency < 0 || l.BytesPerSecond < 0 {
		return fmt.Errorf("the link %+v has a negative value: give 0 or more", l)
	}
	return c.changeMemoryLink(a, b, func() { c.network.SetLink(l, a, b) })
}

func (c *Cluster) changeMemoryLink(a, b int, f func()) error {
	if !c.o.InMemoryNetwork {
		return errors.New("only a network in memory has this fault: set InMemoryNetwork, or call Cut")
	}
	return c.changeLink(a, b, f)
}

func (c *Cluster) changeLink(a, b int, f func()) error {
	return c.change(slices.DeleteFunc([]int{a, b}, func(id int) bool { return id == faultnet.Clients }), func([]*member) error {
		if a == b {
			return fmt.Errorf("both ends of the link are %d: name two nodes, or a node and Clients", a)
		}
		f()
		return nil
	})
}

// Isolate cuts the links between a node and all other nodes.
func (c *Cluster) Isolate(id int) error {
	return c.change([]int{id}, func([]*member) error {
		c.network.Cut(id, slices.DeleteFunc(c.IDs(), func(other int) bool { return other == id })...)
		return nil
	})
}

// Heal ends all cuts.
func (c *Cluster) Heal() error {
	return c.change(nil, func([]*member) error {
		c.network.Heal()
		return nil
	})
}

// Disk is gregor.Disk.
type Disk struct{ Node, LogDir int }

// MetadataDir is the LogDir of the disk with the metadata log.
const MetadataDir = -1

func (c *Cluster) changeDisks(d Disk, f func(*member, []*faultdisk.Disk) error) error {
	return c.change([]int{d.Node}, func(members []*member) error {
		switch m := members[0]; {
		case d.LogDir == 0:
			return f(m, m.disks)
		case d.LogDir == MetadataDir:
			return f(m, m.disks[:1])
		case d.LogDir > 0 && d.LogDir < len(m.disks):
			return f(m, m.disks[d.LogDir:d.LogDir+1])
		default:
			return fmt.Errorf("node %d has no log directory %d: it has %d, numbered from 1", m.ID, d.LogDir, len(m.disks)-1)
		}
	})
}

// SetDiskFault replaces the condition of a disk.
func (c *Cluster) SetDiskFault(d Disk, f faultdisk.Fault) error {
	return c.changeDisks(d, func(_ *member, disks []*faultdisk.Disk) error {
		if f.Delay < 0 {
			return fmt.Errorf("the delay %v is negative: give 0 or more", f.Delay)
		}
		isSlow := f.Hangs || f.Delay > 0 || f.ColdBytesPerSecond > 0
		if isSlow && bubble.Inside() && !bubble.ClockPassesLocks {
			return errors.New("a slow disk would stop the clock of the synctest bubble: run go test with -tags synctests")
		}
		setFault(disks, f)
		return nil
	})
}

func setFault(disks []*faultdisk.Disk, f faultdisk.Fault) {
	for _, d := range disks {
		d.SetFault(f)
	}
}

// WipeDisk replaces disks of a node that is down by empty ones.
func (c *Cluster) WipeDisk(d Disk) error {
	ctx, cancel := context.WithTimeout(c.closed, 2*time.Second)
	defer cancel()
	_ = c.confirmVoters(ctx) // mayLoseVote reports the result
	return c.changeDisks(d, func(m *member, disks []*faultdisk.Disk) error {
		if !m.run.Load().hasEnded() {
			return fmt.Errorf("node %d is running: call Kill or Stop before its disk is wiped", m.ID)
		}
		if m.isController() && disks[0] == m.disks[0] {
			if err := m.mayLoseVote(len(c.controllers), c.all()); err != nil {
				return err
			}
			m.outsideQuorum.Store(true)
		}
		m.formatted.Store(false)
		var errs []error
		for _, disk := range disks {
			errs = append(errs, disk.Wipe())
		}
		return errors.Join(errs...)
	})
}

// mayLoseVote returns an error if the quorum might never recover from the loss of m's metadata log.
func (m *member) mayLoseVote(controllers int, all []*member) error {
	if controllers < 3 {
		return fmt.Errorf("without the metadata log of node %d, the quorum has no majority that could replace it: start three controllers, or wipe only a LogDir", m.ID)
	}
	for _, other := range all {
		if other != m && other.outsideQuorum.Load() {
			return fmt.Errorf("node %d has not rejoined the quorum since it was wiped: call Restart and WaitInSync before node %d loses its metadata log", other.ID, m.ID)
		}
	}
	return nil
}

// AdvanceClock moves the wall clock of all nodes forward.
func (c *Cluster) AdvanceClock(d time.Duration) error {
	return c.change(nil, func([]*member) error {
		if d < 0 || c.clock.advanced.Load()+int64(d) < 0 {
			return fmt.Errorf("cannot advance the clock by %v: give 0 or more, and less than 290 years in all", d)
		}
		c.clock.advance(d)
		return nil
	})
}
