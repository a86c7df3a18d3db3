package main

import (
	"errors"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// path is one direction between two nodes, by their indexes.
type path struct{ from, to int }

// paths returns the paths between different nodes for which a condition holds.
func (c *cluster) paths(match func(path) bool) (found []path) {
	for from := range c.servers {
		for to := range c.servers {
			if p := (path{from, to}); from != to && match(p) {
				found = append(found, p)
			}
		}
	}
	return found
}

// cut drops the packets on some paths while a function runs. Clients still reach all brokers.
func (c *cluster) cut(paths []path, meanwhile func() error) (err error) {
	for _, p := range paths {
		err = errors.Join(err, c.network.Drop(p.from, p.to))
	}
	err = errors.Join(err, meanwhile())
	for _, p := range slices.Backward(paths) {
		err = errors.Join(err, c.network.Pass(p.from, p.to))
	}
	return err
}

// notHeard drops all packets that a node sends to the other nodes.
func (s *strike) notHeard() error {
	return s.cut(s.paths(func(p path) bool { return p.from == s.victim }), s.outlast)
}

// doesNotHear drops all packets that the other nodes send to a node.
func (s *strike) doesNotHear() error {
	return s.cut(s.paths(func(p path) bool { return p.to == s.victim }), s.outlast)
}

// maxCutOff is the time in which all producers must leave a broker that is cut off. It is less than deleteRetention.
const maxCutOff = 40 * time.Second

// cutOff drops all packets between a broker and the other nodes, until all producers have gone on without the broker.
func (s *strike) cutOff() error {
	return s.cut(s.paths(func(p path) bool { return p.from == s.victim || p.to == s.victim }), func() error {
		err := s.load.goOn(maxCutOff)
		if err != nil && s.metrics != nil { // Apache Kafka keeps its clients
			s.load.violate("stuck-client: node %d is cut off: %v", s.victim+1, err)
		}
		return nil
	})
}

// cutOneLink drops the packets from the victim to a broker, or those in the other direction.
func (s *strike) cutOneLink() error {
	p := []path{{s.victim, s.other}, {s.other, s.victim}}[s.random.IntN(2)]
	return s.cut([]path{p}, func() error {
		time.Sleep(s.between(1000, 7000))
		return nil
	})
}

// lateMetadata stops a leader cleanly, while one or both of its successors get the metadata late. They refuse the first
// retries of batches that they may have copied.
func (s *strike) lateMetadata() error {
	both := s.random.IntN(3) > 0
	late := s.paths(func(p path) bool {
		isLate := p.to == s.other || both && p.to < brokers && p.to != s.victim
		return p.from >= s.firstController() && isLate
	})
	stopped := make(chan error, 1)
	err := s.cut(late, func() error {
		go func() { stopped <- s.stop(s.victim) }()
		time.Sleep(s.between(200, 900))
		return nil
	})
	return errors.Join(err, <-stopped, s.load.accepted(withoutVictim), s.servers[s.victim].Start())
}

// loseAnswers lets each broker in turn execute requests whose answers no client gets. The broker is then out of reach
// for a moment, so that the clients' batches wait for their retry.
func (s *strike) loseAnswers() error {
	for i := range brokers {
		r := s.relays[(s.victim+i)%brokers]
		r.Hold(loopback.Responses)
		time.Sleep(s.between(100, 400))
		r.Disconnect(0)
		time.Sleep(s.between(0, 1000))
		r.Release()
		time.Sleep(s.between(500, 1000))
	}
	return nil
}

// loseAnswersAndKill loses answers and kills the broker, so that the clients repeat their requests at its successors.
func (s *strike) loseAnswersAndKill() error {
	r, victim := s.relays[s.victim], s.servers[s.victim]
	r.Hold(loopback.Responses)
	time.Sleep(s.between(100, 600))
	err := victim.Kill()
	r.Disconnect(0)
	r.Release()
	return errors.Join(err, s.load.accepted(withoutVictim), victim.Start())
}

// delayAnswers is a one-way cut from a broker to its clients, whose connections survive it.
func (s *strike) delayAnswers() error {
	r := s.relays[s.victim]
	r.Hold(loopback.Responses)
	time.Sleep(s.between(1000, 5000))
	r.Release()
	return nil
}

// delayRequests lets requests reach each broker in turn after their clients have gone on with new connections.
func (s *strike) delayRequests() error {
	for i := range brokers {
		r := s.relays[(s.victim+i)%brokers]
		r.Hold(loopback.Requests)
		time.Sleep(s.between(100, 400))
		delay := s.between(300, 2000)
		r.Disconnect(delay)
		r.Release()
		time.Sleep(delay)
	}
	return nil
}
