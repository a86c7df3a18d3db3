package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// Cluster is a list of nodes that a test formats, starts and closes together. A part of the list is a Cluster too.
type Cluster []*Server

// Places returns n copies of a place, with consecutive ids.
func Places(n int, first Place) []Place {
	places := slices.Repeat([]Place{first.withDefaults()}, n)
	for i := range places {
		places[i].ID += i
	}
	return places
}

// Combined returns the places of n nodes that are broker and controller, with ids from 1.
func Combined(n int) []Place { return Places(n, Place{}) }

// Brokers returns the places of n brokers, with ids from 1.
func Brokers(n int) []Place { return Places(n, Place{Roles: "broker"}) }

// Controllers returns the places of n controllers, with ids from 100.
func Controllers(n int, static bool) []Place {
	return Places(n, Place{ID: 100, Roles: "controller", Static: static})
}

// Format chooses the ports of new nodes, formats their folders and appends the nodes to c. It returns the new nodes in
// the order of their places, and does not start them. The caller must close c, also after an error.
//
// The places without a Controller form a new quorum, whose first voters are the controllers among them. The argument
// `software` contains one element for all nodes, or one per node.
func (c *Cluster) Format(places []Place, settings map[string]string, software ...Software) (Cluster, error) {
	var added Cluster
	q := &quorum{}
	for i, place := range places {
		s, err := reserve(software[i%len(software)], place)
		if err != nil {
			return nil, err
		}
		*c, added = append(*c, s), append(added, s)
		s.first = q
		if place.Controller != nil {
			s.first = place.Controller.first
		} else if s.place.controller() || len(places) == 1 { // a single broker finds its controllers in the settings
			q.voters, q.directories = append(q.voters, s), append(q.directories, directoryID())
		}
	}
	for _, s := range added {
		if err := s.format(settings); err != nil {
			return nil, err
		}
	}
	return added, nil
}

// Add is Format for one node.
func (c *Cluster) Add(sw Software, place Place, settings map[string]string) (*Server, error) {
	added, err := c.Format([]Place{place}, settings, sw)
	if err != nil {
		return nil, err
	}
	return added[0], nil
}

// Start starts all nodes at the same time, because no broker is ready before a majority of the voters runs.
func (c Cluster) Start() error {
	errs := make([]error, len(c))
	var started sync.WaitGroup
	for i := range c {
		started.Go(func() { errs[i] = c[i : i+1].StartInOrder() })
	}
	started.Wait()
	return errors.Join(errs...)
}

// StartInOrder starts each node when the previous node is ready.
func (c Cluster) StartInOrder() error {
	for _, s := range c {
		if err := s.Start(); err != nil {
			return fmt.Errorf("node %d: %w", s.ID(), err)
		}
	}
	return nil
}

// Addrs returns the client addresses of the brokers.
func (c Cluster) Addrs() (addrs []string) {
	for _, s := range c {
		if s.place.broker() {
			addrs = append(addrs, s.Addr())
		}
	}
	return addrs
}

// Without returns all nodes but one.
func (c Cluster) Without(one *Server) Cluster {
	return slices.DeleteFunc(slices.Clone(c), func(s *Server) bool { return s == one })
}

// Keep tells Close to keep the folders. It returns one line per node, which names the folder.
func (c Cluster) Keep() string {
	var lines []string
	for _, s := range c {
		s.Keep()
		lines = append(lines, fmt.Sprintf("kept: node %d: %s", s.ID(), s.Dir()))
	}
	return strings.Join(lines, "\n")
}

// Close kills the nodes, and removes their folders unless Keep was called.
func (c Cluster) Close() {
	for _, s := range c {
		s.Close()
	}
}
