package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig/load"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// A fault disturbs the cluster, for example by killing a node, and then repairs the damage. Before the
// repair it waits, if possible, until every partition accepts records without the disturbed node.
type fault struct {
	name     string
	victim   func(*strike) (int, error)
	strike   func(*strike) error
	isolated bool // needs network namespaces and disks
	again    int  // how often a round repeats the fault
	// maxPause is the longest time for which a partition may acknowledge no record, if all nodes run gregor. It is 0
	// if the fault has no such limit, for example because too few replicas remain.
	maxPause time.Duration
}

// The limits of fault.maxPause if one node at a time is killed, or is stopped cleanly.
const (
	maxPauseOfKill = 10 * time.Second
	maxPauseOfStop = time.Second
)

var (
	anyNode       = (*strike).anyNode
	anyBroker     = (*strike).anyBroker
	anyLeader     = (*strike).anyLeader
	theController = (*strike).theController
)

var faults = []fault{
	{name: "kill-broker", victim: anyLeader, strike: (*strike).kill, maxPause: maxPauseOfKill},
	{name: "kill-controller", victim: theController, strike: (*strike).kill, maxPause: maxPauseOfKill},
	{name: "kill-two", victim: anyBroker, strike: (*strike).killTwo},
	{name: "kill-in-turn", victim: anyNode, strike: (*strike).killInTurn},
	{name: "kill-and-move", victim: anyBroker, strike: (*strike).killAndMove},
	{name: "freeze-broker", victim: anyLeader, strike: (*strike).freeze, again: 1},
	{name: "freeze-controller", victim: theController, strike: (*strike).freeze},
	{name: "freeze-briefly", victim: anyNode, strike: (*strike).freezeBriefly, again: 1},
	{name: "restart-each", victim: anyNode, strike: (*strike).restartEach, again: 1, maxPause: maxPauseOfStop},
	{name: "restart-one", victim: anyLeader, strike: (*strike).restartOne, maxPause: maxPauseOfStop},
	{name: "reassign", victim: anyBroker, strike: (*strike).reassign},
	{name: "recreate", victim: anyBroker, strike: (*strike).recreate},
	{name: "disk-full", victim: anyNode, strike: (*strike).diskFull, isolated: true},

	{name: "not-heard-broker", victim: anyLeader, strike: (*strike).notHeard, isolated: true},
	{name: "not-heard-controller", victim: theController, strike: (*strike).notHeard, isolated: true},
	{name: "does-not-hear-broker", victim: anyLeader, strike: (*strike).doesNotHear, isolated: true},
	{name: "does-not-hear-controller", victim: theController, strike: (*strike).doesNotHear, isolated: true},
	{name: "cut-off", victim: anyLeader, strike: (*strike).cutOff, isolated: true},
	{name: "cut-one-link", victim: anyNode, strike: (*strike).cutOneLink, isolated: true, again: 1},
	{name: "late-metadata", victim: anyLeader, strike: (*strike).lateMetadata, isolated: true, again: 4},

	{name: "lost-answers", victim: anyBroker, strike: (*strike).loseAnswers, again: 3},
	{name: "lost-answers-and-kill", victim: anyBroker, strike: (*strike).loseAnswersAndKill, again: 1},
	{name: "late-answers", victim: anyBroker, strike: (*strike).delayAnswers},
	{name: "late-requests", victim: anyBroker, strike: (*strike).delayRequests, again: 1},
}

// withoutVictim is the amount of load that each partition must accept while a fault lasts.
const withoutVictim = 1500 * time.Millisecond

func (s *strike) kill() error {
	victim := s.servers[s.victim]
	return errors.Join(victim.Kill(), s.load.accepted(withoutVictim), victim.Start())
}

// killTwo kills two brokers. The remaining replica must not accept records alone.
func (s *strike) killTwo() error {
	victim, other := s.servers[s.victim], s.servers[s.other]
	return errors.Join(victim.Kill(), other.Kill(), node.Cluster{victim, other}.Start())
}

// killInTurn kills the nodes one after another. It kills the next node as soon as the previous one has
// started again, and does not wait until the previous one is in sync.
func (s *strike) killInTurn() error {
	for i := range s.servers {
		server := s.servers[(s.victim+i)%len(s.servers)]
		if err := errors.Join(server.Kill(), server.Start()); err != nil {
			return err
		}
	}
	return nil
}

// killAndMove kills and restarts a broker while its replicas are removed and added again.
func (s *strike) killAndMove() error {
	moved := make(chan error, 1)
	go func() { moved <- s.reassign() }()
	return errors.Join(s.servers[s.victim].Kill(), s.servers[s.victim].Start(), <-moved)
}

// freeze suspends a node until it is replaced.
func (s *strike) freeze() error {
	victim := s.servers[s.victim]
	return errors.Join(victim.Pause(), s.outlast(), victim.Resume())
}

// outlast waits while a silent node is replaced, and until all partitions go on without it.
func (s *strike) outlast() error {
	time.Sleep(s.between(3000, 6000)) // the partitions do not wait for a controller
	return s.load.accepted(withoutVictim)
}

// freezeBriefly suspends a node for about the time after which others give it up.
func (s *strike) freezeBriefly() error {
	err := s.servers[s.victim].Pause()
	time.Sleep(s.between(500, 4500))
	return errors.Join(err, s.servers[s.victim].Resume())
}

// restartEach is a rolling restart.
func (s *strike) restartEach() error {
	for i := range s.servers {
		next := (s.victim + i) % len(s.servers)
		if err := errors.Join(s.stop(next), s.servers[next].Start(), s.inSync()); err != nil {
			return err
		}
	}
	return nil
}

func (s *strike) restartOne() error {
	return errors.Join(s.stop(s.victim), s.servers[s.victim].Start())
}

// stop stops the node i cleanly. If the node can run two programs, it changes to the other program.
func (c *cluster) stop(i int) error {
	server := c.servers[i]
	_, err := server.Term(time.Minute)
	for _, sw := range c.software[i] {
		if sw.Name != server.Name() {
			server.Become(sw)
			break
		}
	}
	return err
}

// reassign removes one replica of every partition, and adds it again.
func (s *strike) reassign() error {
	victim, other, third := s.victim, s.other, brokers-s.victim-s.other
	for _, replicas := range [][]int32{{int32(other + 1), int32(third + 1)}, {int32(third + 1), int32(victim + 1), int32(other + 1)}} {
		var req kadm.AlterPartitionAssignmentsReq
		for i := range allPartitions {
			topic, p := place(i)
			req.Assign(topic, p, replicas)
		}
		err := load.Await(healing, "the reassignment to be accepted", func(ctx context.Context) error {
			r, err := s.admin.AlterPartitionAssignments(ctx, req)
			return errors.Join(err, r.Error())
		})
		if err == nil {
			err = load.Await(healing, "the reassignment to end", func(ctx context.Context) error { return s.reassigned(ctx, len(replicas)) })
		}
		if err := errors.Join(err, s.load.accepted(300*time.Millisecond)); err != nil {
			return err
		}
	}
	_, err := s.admin.ElectLeaders(context.Background(), kadm.ElectPreferredReplica, nil)
	return err
}

func (c *cluster) reassigned(ctx context.Context, replicas int) error {
	topics, err := c.admin.ListTopics(ctx, topic, keysTopic, deletedTopic)
	if err != nil {
		return err
	}
	for _, t := range topics {
		for _, p := range t.Partitions {
			if len(p.Replicas) != replicas || len(p.ISR) != replicas {
				return fmt.Errorf("%s-%d has the replicas %v and the ISR %v", t.Topic, p.Partition, p.Replicas, p.ISR)
			}
		}
	}
	return nil
}

// diskFull fills the disk of a node for a while. The node gives up its leaderships, or ends because it cannot write the
// metadata log.
func (s *strike) diskFull() error {
	victim := s.servers[s.victim]
	err := victim.FillDisk()
	time.Sleep(5 * time.Second)
	return errors.Join(err, victim.FreeDisk(), victim.Kill(), victim.Start())
}
