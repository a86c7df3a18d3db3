package twin

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Cluster is three brokers of the same software. Broker 1 is also the controller, and receives all
// requests. Brokers 2 and 3 are stopped and started again.
type Cluster struct{ nodes node.Cluster }

// clusterSettings are the settings of the brokers. Apache Kafka fences a killed broker when its session
// ends. A shorter session could end on a busy machine although the broker runs. There are no automatic
// elections of preferred leaders.
var clusterSettings = map[string]string{
	"broker.session.timeout.ms": "30000", "broker.heartbeat.interval.ms": "300",
	"auto.leader.rebalance.enable": "false", "default.replication.factor": "3",
	"min.insync.replicas":                "1",     // Kafka's default, which gregor raises for topics with three replicas
	"gregor.fsync.enable":                "false", // like Kafka, gregor then knows no crashed replica to be complete
	"gregor.unclean.recovery.timeout.ms": "0",     // like Kafka, gregor then elects a crashed leader without waiting for the other replicas
}

// StartCluster formats and starts three nodes.
func StartCluster(sw node.Software) (*Cluster, error) {
	c := &Cluster{}
	places := append(node.Combined(1), node.Brokers(3)[1:]...)
	_, err := c.nodes.Format(places, clusterSettings, sw)
	if err == nil {
		err = c.nodes.StartInOrder()
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Close stops all nodes.
func (c *Cluster) Close() { c.nodes.Close() }

// Output returns the output of all nodes.
func (c *Cluster) Output() (s string) {
	for i, n := range c.nodes {
		s += fmt.Sprintf("node %d:\n%s\n", i+1, n.Output())
	}
	return s
}

func (c *Cluster) stop(id int) error {
	_, err := c.nodes[id-1].Term(time.Minute)
	return err
}

// Situation is a state of the cluster, and the scripts that run in it.
type Situation struct {
	Name    string
	enter   func(c *Cluster) error
	alive   []int32 // ids of the running brokers
	Scripts []Script
}

// Ask runs the scripts of all situations and returns the responses.
func (c *Cluster) Ask(name string, all bool) (Answers, error) {
	t := Target{Name: name, Addr: c.nodes[0].Addr(), Controller: c.nodes[0].Controller()}
	served, err := Served(t)
	if err != nil {
		return nil, err
	}
	if t.topics, err = c.prepare(t); err != nil {
		return nil, err
	}
	answers := Answers{}
	for _, s := range Situations() {
		if err := s.enter(c); err != nil {
			return nil, fmt.Errorf("%s: %w", s.Name, err)
		}
		if err := s.settle(t); err != nil {
			return nil, fmt.Errorf("%s: %w", s.Name, err)
		}
		for i := range s.Scripts {
			s.Scripts[i].Name = s.Name + ": " + s.Scripts[i].Name
		}
		got, _, err := Ask(t, s.Scripts, served, all)
		if err != nil {
			return nil, err
		}
		for title, lines := range got {
			answers[title] = lines
		}
	}
	return answers, nil
}

// clusterTopics exist in every situation. A strict topic has min.insync.replicas equal to its number
// of replicas. If a replica of a strict topic leaves the ISR, the replica becomes an eligible leader
// replica (KIP-966).
var clusterTopics = []struct {
	name   string
	strict bool
	on     [][]int32
}{
	{"three", false, [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}},
	{"strict", true, [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}},
	{"pair", false, [][]int32{{2, 3}}},
	{"strict-pair", true, [][]int32{{2, 3}}},
	{"elect-0", false, [][]int32{{3, 1, 2}, {1, 2, 3}}},
	{"elect-1", false, [][]int32{{3, 1, 2}, {1, 2, 3}}},
	{"elect-2", false, [][]int32{{3, 1, 2}, {1, 2, 3}}},
}

// prepare creates the topics and returns their names by topic id.
func (c *Cluster) prepare(t Target) (map[[16]byte]string, error) {
	ids := map[[16]byte]string{}
	r, err := Script{Name: "topics", Run: func(r *Run) {
		for _, topic := range clusterTopics {
			var configs []string
			if topic.strict {
				configs = append(configs, fmt.Sprint("min.insync.replicas=", len(topic.on[0])))
			}
			ids[r.place(topic.name, topic.on, configs...)] = topic.name
		}
	}}.run(t, 0)
	if err == nil && len(r.out) > 0 {
		err = errors.New(r.out[0])
	}
	return ids, err
}

// settle waits until the metadata of broker 1 matches the situation: if a partition has a leader, its
// ISR contains exactly its replicas on running brokers.
func (s *Situation) settle(t Target) error {
	r, err := Script{Name: "settle", Run: func(r *Run) {
		r.within(2*time.Minute, s.Name, func() bool {
			req := metadata()
			req.Version, req.Topics = 12, nil
			resp := r.Do(req).(*kmsg.MetadataResponse)
			if len(resp.Brokers) != len(s.alive) || len(resp.Topics) < len(clusterTopics) {
				return false
			}
			for _, topic := range resp.Topics {
				for _, p := range topic.Partitions {
					if !s.settled(&p) {
						return false
					}
				}
			}
			return true
		})
	}}.run(t, 0)
	if err == nil && len(r.out) > 0 {
		err = errors.New(r.out[0])
	}
	return err
}

func (s *Situation) settled(p *kmsg.MetadataResponseTopicPartition) bool {
	for _, id := range p.Replicas {
		if alive := slices.Contains(s.alive, id); p.Leader >= 0 && alive != slices.Contains(p.ISR, id) || !alive && p.Leader == id {
			return false
		}
	}
	return true
}
