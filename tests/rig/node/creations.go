package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// Creations creates topics one after another while a test makes controllers fail. An attempt may fail,
// but each topic must be created in the end, and the metadata must keep every topic whose creation was
// acknowledged.
type Creations struct {
	cl     *kgo.Client
	prefix string
	cancel context.CancelFunc
	done   chan struct{}

	mu    sync.Mutex // guards the fields below
	names []string
	grown chan struct{} // closed and replaced when the field `names` or `err` changes
	err   error
}

// creationLimit is the time that the creation of one topic may take.
const creationLimit = 90 * time.Second

// Create starts a goroutine that creates topics with two partitions at regular intervals, through a
// broker. The parameter `pause` is the interval. It grows by as much every minute, because a slow run
// would otherwise have more topics, which make it slower still. The method Stop ends the goroutine.
func Create(broker *Server, prefix string, pause time.Duration) (*Creations, error) {
	cl, err := loopback.NewClient(kgo.SeedBrokers(broker.Addr()))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &Creations{cl: cl, prefix: prefix, cancel: cancel, done: make(chan struct{}), grown: make(chan struct{})}
	go c.run(ctx, pause)
	return c, nil
}

func (c *Creations) run(ctx context.Context, pause time.Duration) {
	defer close(c.done)
	began := time.Now()
	adm := kadm.NewClient(c.cl)
	for n := 0; ctx.Err() == nil; n++ {
		next := time.After(pause * (1 + time.Since(began)/time.Minute))
		name := fmt.Sprintf("%s-%06d", c.prefix, n)
		err := c.create(ctx, adm, name)
		c.mu.Lock()
		if err == nil {
			c.names = append(c.names, name)
			close(c.grown)
			c.grown = make(chan struct{})
		} else if ctx.Err() == nil {
			c.err = fmt.Errorf("topic %s: %w", name, err)
			close(c.grown)
			c.mu.Unlock()
			return
		}
		c.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-next:
		}
	}
}

// create returns nil only if a broker acknowledged the topic.
func (c *Creations) create(ctx context.Context, adm *kadm.Client, name string) error {
	for end := time.Now().Add(creationLimit); ; {
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		_, err := adm.CreateTopic(attempt, 2, 1, nil, name)
		cancel()
		if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
			return nil
		}
		if ctx.Err() != nil || time.Now().After(end) {
			return err
		}
	}
}

// More waits until n more topics are acknowledged.
func (c *Creations) More(n int) error {
	late := time.After(2 * creationLimit)
	c.mu.Lock()
	want := len(c.names) + n
	for len(c.names) < want && c.err == nil {
		grown := c.grown
		c.mu.Unlock()
		select {
		case <-grown:
		case <-late:
			return fmt.Errorf("%d more topics were not created in %v", n, 2*creationLimit)
		}
		c.mu.Lock()
	}
	defer c.mu.Unlock()
	return c.err
}

// Stop ends the creation and returns the names of the acknowledged topics.
func (c *Creations) Stop() ([]string, error) {
	c.cancel()
	<-c.done
	c.cl.Close()
	return c.names, c.err
}

// OneHistory checks that the metadata logs of several nodes are the same up to an end offset, and that
// they contain the topics with the given names. All nodes must have reached the end offset.
func OneHistory(end int64, names []string, of ...*Server) error {
	logs := make([]Batches, len(of))
	for i, s := range of {
		var err error
		if logs[i], err = s.MetadataLog(); err != nil {
			return err
		}
	}
	for i, a := range logs {
		for j, b := range logs {
			if err := SameHistory(a, b, end); err != nil {
				return fmt.Errorf("%s %d and %s %d: %w", of[i].Name(), of[i].ID(), of[j].Name(), of[j].ID(), err)
			}
		}
		for _, name := range names {
			if _, whole := a[0]; whole && !a.has(name, end) {
				return fmt.Errorf("topic %s was acknowledged and is missing in the log of %s %d", name, of[i].Name(), of[i].ID())
			}
		}
	}
	return nil
}

// has returns true if a batch before the given end offset contains the name of a topic as plain text.
// No record about another topic may contain this name.
func (b Batches) has(name string, end int64) bool {
	for at, batch := range b {
		if at < end && bytes.Contains(batch, []byte(name)) {
			return true
		}
	}
	return false
}

// Leads returns the active controller and its answer to DescribeQuorum, or nil if there is no active
// controller. If several controllers claim to be active, Leads returns the one with the highest epoch.
func Leads(ctx context.Context, of ...*Server) (leads *Server, says Quorum) {
	for _, s := range of {
		if !s.Alive() {
			continue
		}
		one, cancel := context.WithTimeout(ctx, time.Second)
		q, err := s.DescribeQuorum(one)
		cancel()
		if err == nil && q.Leader == s.ID() && (leads == nil || q.Epoch > says.Epoch) {
			leads, says = s, q
		}
	}
	return leads, says
}
