package runcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/faultnet"
)

// addresses is the first line. Like an answer, it has only strings and integers, so a reader needs no JSON library.
type addresses struct {
	BootstrapServers  string `json:"bootstrapServers"`
	SchemaRegistryURL string `json:"schemaRegistryUrl"`
	CAFile            string `json:"caFile,omitempty"`
}

func addressesOf(c *cluster.Cluster) addresses {
	var brokers []string
	for _, node := range c.IDs() {
		brokers = append(brokers, c.Addresses(node).Client)
	}
	return addresses{strings.Join(brokers, ","), c.Addresses(1).Registry, c.CAFile()}
}

type request struct {
	Op         string            `json:"op"`
	Topic      string            `json:"topic"`
	Partitions int               `json:"partitions"`
	Replicas   int               `json:"replicas"`
	Configs    map[string]string `json:"configs"`
	Partition  int               `json:"partition"`
	Node       int               `json:"node"`
	Peer       *int              `json:"peer"`
	Ms         int64             `json:"ms"`
}

type answer struct {
	Node  int    `json:"node,omitempty"`
	Error string `json:"error,omitempty"`
}

// fieldsOf lists the fields of each request. Any other field is refused, because a test with a misspelled fault
// would pass.
var fieldsOf = map[string]struct{ required, optional string }{
	"createTopic":  {"topic", "partitions replicas configs"},
	"leader":       {"topic partition", ""},
	"stop":         {"node", ""},
	"kill":         {"node", ""},
	"restart":      {"node", ""},
	"cut":          {"node", "peer"},
	"slow":         {"node ms", "peer"},
	"loseAnswer":   {},
	"heal":         {},
	"waitInSync":   {},
	"advanceClock": {"ms", ""},
}

func parseRequest(line []byte) (r request, _ error) {
	var given map[string]any
	if json.Unmarshal(line, &given) != nil {
		return r, errors.New(`the request is not a JSON object: write one on each line, such as {"op":"kill","node":1}`)
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](json.Unmarshal(line, &r)); ok {
		return r, fmt.Errorf("%q has the wrong type: give %s, not %s", wrong.Field, wrong.Type.Kind(), wrong.Value)
	}
	fields, isKnown := fieldsOf[r.Op]
	if !isKnown {
		return r, fmt.Errorf("there is no op %q: use %s", r.Op, strings.Join(slices.Sorted(maps.Keys(fieldsOf)), ", "))
	}
	allowed := strings.Fields("op " + fields.required + " " + fields.optional)
	for name := range given {
		if !slices.Contains(allowed, name) {
			return r, fmt.Errorf("%s has no field %q: it has %s", r.Op, name, strings.Join(allowed, ", "))
		}
	}
	for name := range strings.FieldsSeq(fields.required) {
		if given[name] == nil {
			return r, fmt.Errorf("%s needs the field %q", r.Op, name)
		}
	}
	if r.Ms < 0 || r.Ms > int64(math.MaxInt64/time.Millisecond) {
		return r, fmt.Errorf("%d ms is out of range: give 0 or more, and less than 290 years", r.Ms)
	}
	return r, nil
}

func (r request) duration() time.Duration { return time.Duration(r.Ms) * time.Millisecond }

func (s *session) handle(ctx context.Context, line []byte) (a answer, err error) {
	r, err := parseRequest(line)
	if err != nil {
		return a, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, time.Minute, errors.New("gave up after a minute"))
	defer cancel()
	switch r.Op {
	case "createTopic":
		err = s.createTopic(ctx, r)
	case "leader":
		a.Node, err = s.cluster.Leader(r.Topic, r.Partition)
	case "stop":
		err = s.cluster.Stop([]int{r.Node})
		s.relay.shut(r.Node)
	case "kill":
		s.relay.shut(r.Node)
		err = s.cluster.Kill([]int{r.Node})
	case "restart":
		s.relay.shut(r.Node)
		// After a timeout the node goes on starting, so it needs its port then too.
		err = errors.Join(s.cluster.Restart([]int{r.Node}), s.relay.open(s.cluster, r.Node))
	case "cut":
		err = s.changeLinks(r, s.cut)
	case "slow":
		err = s.changeLinks(r, s.slow)
	case "loseAnswer":
		err = s.loseAnswer()
	case "heal":
		err = s.heal()
	case "waitInSync":
		err = s.waitInSync(ctx)
	case "advanceClock":
		err = s.cluster.AdvanceClock(r.duration())
	}
	return a, errors.Join(err, s.routeRegistry())
}

func (s *session) running() []int {
	return slices.DeleteFunc(s.cluster.IDs(), func(node int) bool { return s.cluster.Err(node) != nil })
}

var errCutNodes = errors.New("this request waits for all running nodes, but a link between them is cut: heal it first")

func (s *session) createTopic(ctx context.Context, r request) error {
	if s.hasCutNodes() {
		return errCutNodes
	}
	topic := cluster.Topic{Name: r.Topic, Partitions: r.Partitions, Replicas: r.Replicas, Configs: r.Configs}
	return s.cluster.CreateTopic(ctx, topic)
}

func (s *session) waitInSync(ctx context.Context) error {
	if s.hasCutNodes() {
		return errCutNodes
	}
	down := slices.DeleteFunc(s.cluster.IDs(), func(node int) bool { return s.cluster.Err(node) == nil })
	if 2*len(down) >= len(s.cluster.IDs()) {
		return fmt.Errorf("the cluster has no majority while the nodes %v are down: restart them first", down)
	}
	return s.cluster.WaitInSync(ctx)
}

func (s *session) hasCutNodes() bool {
	return slices.ContainsFunc(s.cutLinks, func(l link) bool {
		return l.peer != faultnet.Clients && s.cluster.Err(l.node) == nil && s.cluster.Err(l.peer) == nil
	})
}

// changeLinks changes the link to the peer. Without a peer, it changes those to the clients and to all other nodes.
func (s *session) changeLinks(r request, change func(link, request) error) error {
	nodes := s.cluster.IDs()
	if !slices.Contains(nodes, r.Node) {
		return fmt.Errorf("there is no node %d: the nodes are 1 to %d", r.Node, len(nodes))
	}
	if r.Peer != nil {
		return change(link{r.Node, *r.Peer}, r)
	}
	var err error
	for _, peer := range append(nodes, faultnet.Clients) {
		if peer != r.Node {
			err = errors.Join(err, change(link{r.Node, peer}, r))
		}
	}
	return err
}

func (s *session) cut(l link, _ request) error {
	err := s.cluster.Cut(l.node, l.peer)
	if err == nil {
		s.cutLinks = append(s.cutLinks, l)
	}
	return err
}

func (s *session) slow(l link, r request) error {
	err := s.cluster.SetLink(l.node, l.peer, faultnet.Link{Latency: r.duration()})
	if err == nil {
		s.slowLinks = append(s.slowLinks, l)
	}
	return err
}

func (s *session) loseAnswer() error {
	if s.cluster.CAFile() != "" {
		return errors.New("TLS hides which answer belongs to a write: start this cluster without TLS")
	}
	s.relay.losesAnswer.Store(true)
	return nil
}

func (s *session) heal() error {
	s.relay.losesAnswer.Store(false)
	err := s.cluster.Heal()
	for _, l := range s.slowLinks {
		err = errors.Join(err, s.cluster.SetLink(l.node, l.peer, faultnet.Link{}))
	}
	s.cutLinks, s.slowLinks = nil, nil
	return err
}
