// Package health finds out which brokers answer a user of the console, and whether they reach a controller.
//
// Only the controller removes a dead broker from the metadata. Until it does, clients keep asking that broker, and its
// replicas look in sync. A [Monitor] therefore asks all brokers itself, and its dialer keeps a client away from the silent ones.
package health

import (
	"cmp"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The errors of requests that were not sent, because they would get no answer.
var (
	ErrSilent       = errors.New("the broker does not answer")
	ErrNoController = errors.New("no controller answers")
)

// Broker is an address of a cluster.
type Broker struct {
	ID      int32 // -1 for a bootstrap address
	Address string
	Problem string // why it is silent, with the fix
}

// State is the result of a check. It does not change.
type State struct {
	// Silent has the brokers that the metadata lists as running, and that do not answer.
	Silent []Broker
	// Unreachable is true if no broker answers at its advertised address.
	Unreachable bool
	// NoController is true if addresses answer, but none reaches a controller.
	NoController bool
	// Seeds are the addresses from which a client gets the newest metadata.
	Seeds []string
}

// IsWell reports whether all brokers and a controller answer.
func (s *State) IsWell() bool { return len(s.Silent) == 0 && !s.NoController }

// HasSameOutage reports whether the same brokers and controllers fail to answer in both states.
func (s *State) HasSameOutage(other *State) bool {
	isSame := func(a, b Broker) bool { return a.Address == b.Address }
	return s.NoController == other.NoController && slices.EqualFunc(s.Silent, other.Silent, isSame)
}

// IsSilent reports whether a broker is among s.Silent.
func (s *State) IsSilent(id int32) bool {
	return id >= 0 && slices.ContainsFunc(s.Silent, func(b Broker) bool { return b.ID == id })
}

// IsStale reports whether the metadata may be wrong to call these replicas in sync.
func (s *State) IsStale(replicas ...int32) bool {
	return s.NoController || slices.ContainsFunc(replicas, s.IsSilent)
}

// Incomplete returns the error of a list to which each broker contributes, or nil if no broker is silent.
func (s *State) Incomplete() error {
	if len(s.Silent) == 0 {
		return nil
	}
	return ErrSilent
}

// avoids reports whether clients are kept away from an address. If all brokers are silent, the console's own machine
// may be slow, and a late page is better than none.
func (s *State) avoids(address string) bool {
	return !s.Unreachable && slices.ContainsFunc(s.Silent, func(b Broker) bool { return b.Address == address })
}

// Known remembers the brokers of a cluster for all users, so that a console outlives its bootstrap addresses.
type Known struct {
	metadata atomic.Pointer[kmsg.MetadataResponse]
}

// Learn replaces the brokers.
func (k *Known) Learn(m *kmsg.MetadataResponse) { k.metadata.Store(m) }

// Addresses returns the bootstrap addresses, and then the other known ones.
func (k *Known) Addresses(bootstrap []string) []string {
	all := slices.Clone(bootstrap)
	for _, b := range brokersOf(k.metadata.Load()) {
		if !slices.Contains(all, b.Address) {
			all = append(all, b.Address)
		}
	}
	return all
}

// brokersOf returns nothing for nil.
func brokersOf(m *kmsg.MetadataResponse) (out []Broker) {
	for _, b := range cmp.Or(m, new(kmsg.MetadataResponse)).Brokers {
		out = append(out, Broker{ID: b.NodeID, Address: addressOf(b)})
	}
	slices.SortFunc(out, func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

func addressOf(b kmsg.MetadataResponseBroker) string {
	return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
}

func clusterOf(m *kmsg.MetadataResponse) string { return *cmp.Or(m.ClusterID, new("")) }

// answer is the result of a probe.
type answer struct {
	metadata   *kmsg.MetadataResponse // nil if the address is silent
	problem    string
	controller bool // it reaches one
	isRepeated bool // the address still answers, but the other fields are from an earlier check
}

// judge returns the state for the answers by address, and the newest metadata. `last` is that of the check before, or nil.
func judge(bootstrap []string, last *kmsg.MetadataResponse, answers map[string]answer) (_ *State, newest *kmsg.MetadataResponse) {
	newest = last
	for _, address := range bootstrap { // they say which cluster is meant
		if a := answers[address]; !a.isRepeated {
			newest = cmp.Or(a.metadata, newest)
		}
	}
	var answering, current []string
	for _, address := range slices.Sorted(maps.Keys(answers)) {
		switch a := answers[address]; {
		case a.metadata == nil || newest == nil || clusterOf(a.metadata) != clusterOf(newest):
		case a.controller:
			answering, current = append(answering, address), append(current, address)
			if !a.isRepeated {
				newest = a.metadata
			}
		default:
			answering = append(answering, address)
		}
	}
	s := &State{Seeds: current, NoController: current == nil && answering != nil}
	brokers := brokersOf(newest)
	switch {
	case answering == nil:
		s.Seeds = bootstrap
	case s.NoController:
		s.Seeds = answering
	case !slices.ContainsFunc(bootstrap, func(address string) bool { return !slices.Contains(current, address) }):
		s.Seeds = bootstrap
	}
	if brokers == nil {
		for _, address := range bootstrap {
			brokers = append(brokers, Broker{ID: -1, Address: address})
		}
	}
	for _, b := range brokers {
		if !slices.Contains(answering, b.Address) {
			b.Problem = cmp.Or(answers[b.Address].problem, "a broker of another cluster answers there. Correct advertised.listeners")
			s.Silent = append(s.Silent, b)
		}
	}
	s.Unreachable = len(s.Silent) == len(brokers)
	return s, newest
}
