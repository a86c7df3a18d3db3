package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/node/inprocess"
)

// change runs f on the given nodes while nothing else changes.
func (c *Cluster) change(nodes []int, f func([]*member) error) error {
	c.changing.Lock()
	defer c.changing.Unlock()
	if c.closed.Err() != nil {
		return ErrClosed
	}
	var members []*member
	for _, id := range nodes {
		m, err := c.member(id)
		if err != nil {
			return err
		}
		if !slices.Contains(members, m) {
			members = append(members, m)
		}
	}
	return f(members)
}

// changeSome is like change, but needs at least one node.
func (c *Cluster) changeSome(nodes []int, f func([]*member) error) error {
	return c.change(nodes, func(members []*member) error {
		if len(members) == 0 {
			return errors.New("no node is named: give ids, or c.IDs()... for all")
		}
		return f(members)
	})
}

// runsOf returns the runs of the nodes that run, and an error if one of the nodes does not.
func runsOf(members []*member) (runs []*run, err error) {
	for _, m := range members {
		switch r := m.run.Load(); {
		case !r.hasEnded():
			runs = append(runs, r)
		case errors.Is(r.err, inprocess.ErrStopped):
			err = fmt.Errorf("node %d is not running: %w", m.ID, inprocess.ErrStopped)
		default:
			err = fmt.Errorf("node %d is not running: it has ended by itself: %w", m.ID, r.err)
		}
	}
	return runs, err
}

// Kill crashes nodes.
func (c *Cluster) Kill(nodes []int) error {
	return c.changeSome(nodes, func(members []*member) error {
		runs, err := runsOf(members)
		if err == nil {
			c.crash(runs)
		}
		return err
	})
}

// PowerOff crashes nodes, and drops what they have not synced.
func (c *Cluster) PowerOff(nodes []int) error {
	return c.changeSome(nodes, func(members []*member) error {
		if !c.o.InMemory {
			return errors.New("only data in memory can lose power: set InMemory, or call Kill")
		}
		runs, _ := runsOf(members) // a node that is down loses its page cache too
		c.crash(runs)
		for _, m := range members {
			for _, d := range m.disks {
				d.LosePower()
			}
		}
		return nil
	})
}

// Stop shuts nodes down.
func (c *Cluster) Stop(nodes []int) error {
	var runs []*run
	err := c.changeSome(nodes, func(members []*member) (err error) {
		runs, err = runsOf(members)
		return err
	})
	if err != nil {
		return err
	}
	return c.stopTogether(runs)
}

// stopTogether stops runs, with a hand-over if a quorum can confirm it.
func (c *Cluster) stopTogether(runs []*run) error {
	if c.hasQuorum(runs) || len(runs) == 1 && c.hasQuorum(nil) {
		return c.stop(runs, withHandOver)
	}
	return c.stop(runs, withCluster)
}

// hasQuorum reports whether most controllers run or start, without counting the given runs.
func (c *Cluster) hasQuorum(without []*run) bool {
	n := 0
	for _, r := range c.runs() {
		if r.member.isController() && !r.isEnding() && !slices.Contains(without, r) {
			n++
		}
	}
	return n > len(c.controllers)/2
}

// Restart starts nodes again.
func (c *Cluster) Restart(nodes []int) error {
	var runs []*run
	err := c.changeSome(nodes, func(members []*member) error {
		runs, _ = runsOf(members)
		return nil
	})
	if err != nil {
		return err
	}
	_ = c.stopTogether(runs) // a node with a failed disk cannot stop cleanly, and the restart is its fix
	return c.startAndWait(nodes, func(members []*member) ([]*member, error) { return members, nil })
}

// startAndWait launches the nodes that `choose` returns, and waits for them if the quorum has enough controllers.
func (c *Cluster) startAndWait(nodes []int, choose func([]*member) ([]*member, error)) error {
	var runs []*run
	err := c.change(nodes, func(members []*member) error {
		hadQuorum := c.hasQuorum(nil)
		members, err := choose(members)
		for _, m := range members {
			r := m.run.Load()
			if r.hasEnded() { // otherwise a concurrent call was quicker
				r = c.launch(m)
			}
			runs = append(runs, r)
		}
		if !c.hasQuorum(nil) {
			runs = nil
		} else if !hadQuorum {
			runs = slices.DeleteFunc(c.runs(), (*run).isEnding)
		}
		return err
	})
	if err != nil || len(runs) == 0 {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), patience, errNotReady)
	defer cancel()
	if err := awaitReady(ctx, runs); err != nil {
		if c.closed.Err() != nil {
			return ErrClosed
		}
		return err
	}
	ctx, cancel = context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	_ = c.await(ctx, c.allKnowAll) // a node that is cut off cannot learn of the others
	return nil
}

// AddBroker adds a node that is only a broker.
func (c *Cluster) AddBroker() (id int, err error) {
	err = c.startAndWait(nil, func([]*member) ([]*member, error) {
		info := memberInfo{ID: len(c.all()) + 1}
		if err := c.ports.reserveStored(&info); err != nil {
			return nil, err
		}
		m, err := c.newMember(info)
		if err != nil {
			return nil, err
		}
		c.launch(m) // first, so that every member has a run
		c.add(m)
		id = m.ID
		return []*member{m}, c.save()
	})
	return id, err
}

// Done returns a channel that is closed when the present run of a node has ended.
func (c *Cluster) Done(id int) <-chan struct{} {
	m, err := c.member(id)
	if err != nil {
		ended := make(chan struct{})
		close(ended)
		return ended
	}
	return m.run.Load().done
}

// Err returns why a node has ended, or nil while it runs.
func (c *Cluster) Err(id int) error {
	m, err := c.member(id)
	if err != nil {
		return err
	}
	if r := m.run.Load(); r.hasEnded() {
		return r.err
	}
	return nil
}
