package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/human"
)

var (
	numberList = lazyregexp.New(`\d+(, \d+)+`)
	// particulars matches the parts in which nodes with the same problem differ: an example, addresses and numbers.
	particulars = lazyregexp.New(`, among them .*|is impaired: .*|\S+:\d+|s? ?\d+(, \d+)*`)
)

// complaint says why one node is not in sync. The detail is no part of the cause.
type complaint struct {
	node           int32
	reason, detail string
}

// byCause returns one line for each cause, with the text of the first node that has it.
func byCause(role string, all []complaint) (err error) {
	var examples []complaint
	nodes := map[string][]int32{}
	causeOf := func(c complaint) string { return particulars.ReplaceAllString(c.reason, "") }
	for _, c := range all {
		cause := causeOf(c)
		if nodes[cause] == nil {
			examples = append(examples, c)
		}
		nodes[cause] = append(nodes[cause], c.node)
	}
	for _, c := range examples {
		text := numberList.ReplaceAllStringFunc(c.reason+c.detail, func(list string) string {
			return human.Some(strings.Split(list, ", "))
		})
		if others := nodes[causeOf(c)][1:]; len(others) > 0 {
			text += "; likewise " + nameNodes(role, others)
		}
		err = errors.Join(err, fmt.Errorf("%s %d: %s", role, c.node, text))
	}
	return err
}

// nameNodes returns a text such as "brokers 1, 2". It shortens a long list.
func nameNodes(role string, nodes []int32) string {
	if len(nodes) > 1 {
		role += "s"
	}
	return role + " " + human.Some(slices.Sorted(slices.Values(nodes)))
}

// checkDown returns a line for each rack that is down, and one for all other brokers that are.
func checkDown(registry moves.Registry, live []int32) (err error) {
	down := moves.Without(slices.Sorted(maps.Keys(registry.Racks)), live)
	for _, rack := range registry.RackNames() {
		if brokers := registry.InRack(rack); len(brokers) > 1 && len(moves.Without(brokers, down)) == 0 {
			err = errors.Join(err, fmt.Errorf("rack %s is down or cut off (%s)", rack, nameNodes("broker", brokers)))
			down = moves.Without(down, brokers)
		}
	}
	const advice = "has ended for good, drain and unregister it; if it runs, its log says why it cannot join"
	switch len(down) {
	case 0:
		return err
	case 1:
		return errors.Join(err, fmt.Errorf("broker %d is down (if it %s)", down[0], advice))
	}
	return errors.Join(err, fmt.Errorf("%s are down (if one %s)", nameNodes("broker", down), advice))
}
