package quorum

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/human"
)

// MaxFetchDelay is the longest time since its last fetch for which a node follows the active controller.
const MaxFetchDelay = 5 * time.Second

// DescribeReserve says how many more voters may fail.
func DescribeReserve(working, voters int) string {
	spare := working - (voters/2 + 1)
	if spare <= 0 {
		return fmt.Sprintf("the quorum has %d of %s, and stops if one more fails", working, human.Count(voters, "voter", "voters"))
	}
	return fmt.Sprintf("the quorum has %d of %d voters, and survives the loss of %d more", working, voters, spare)
}

// refusal is an error that waiting does not end.
type refusal struct{ error }

func refuse(format string, args ...any) error { return refusal{fmt.Errorf(format, args...)} }

var (
	errCatchingUp = errors.New("it is catching up")
	errUndecided  = errors.New("the active controller does not know yet which controllers run")
	errFixed      = refuse("the voters are fixed by controller.quorum.voters (kraft.version 0): " +
		"run 'gregor cluster set-feature kraft.version=1' first, which cannot be undone")
)

// plan has the requests that are still needed, in the order of its fields. It needs none if both replicas are nil.
type plan struct {
	remove, add *Replica
	listeners   []extensions.Listener // of add
	// voters and working count the voters after these requests, and those of them that run.
	voters, working int
}

// observation is two states of one leader. A controller that has died keeps its offset and the time of its last fetch,
// so only a fetch between the two states shows that it runs.
type observation struct{ first, last *State }

func (s *State) voter(id int32) (Replica, bool) {
	i := slices.IndexFunc(s.Replicas, func(r Replica) bool { return r.Node == id && r.Role != "observer" })
	if i < 0 {
		return Replica{}, false
	}
	return s.Replicas[i], true
}

// observer returns the observer with this id that has fetched last. The others are earlier disks of the node.
func (s *State) observer(id int32) (latest Replica, found bool) {
	for _, r := range s.Replicas {
		if r.Node == id && r.Role == "observer" && (!found || r.LastFetch > latest.LastFetch) {
			latest, found = r, true
		}
	}
	return latest, found
}

// clock returns the time of the leader, in ms.
func (s *State) clock() int64 {
	leader, _ := s.voter(s.Leader)
	return leader.LastFetch
}

func (o observation) runs(r Replica) bool {
	return r.Role == "leader" || r.LastFetch > o.first.clock() && !o.isSilent(r)
}

func (o observation) isSilent(r Replica) bool {
	since := r.LastFetch
	if since < 0 { // it has not fetched from this leader, which may be new
		since = o.first.clock()
	}
	return o.last.clock()-since > MaxFetchDelay.Milliseconds()
}

// checkChangeable returns an error unless the voters can change, and an earlier change is committed.
func (o observation) checkChangeable() error {
	leader, isVoter := o.first.voter(o.first.Leader)
	if _, stays := o.last.voter(o.last.Leader); !isVoter || !stays {
		return errors.New("the active controller is leaving the quorum")
	}
	if leader.Directory == (ids.UUID{}).String() {
		return errFixed
	}
	if o.last.HighWatermark < leader.End {
		return errors.New("the active controller cannot commit: start a majority of the controllers")
	}
	return nil
}

// countOthers returns a plan without requests that counts the voters besides one node. If needsMajority is set, most
// of them must run.
func (o observation) countOthers(id int32, needsMajority bool) (p plan, _ error) {
	var silent []string
	for _, r := range o.last.Replicas {
		switch {
		case r.Role == "observer" || r.Node == id:
			continue
		case o.runs(r):
			p.working++
		case o.isSilent(r):
			silent = append(silent, strconv.Itoa(int(r.Node)))
		default:
			return p, errUndecided
		}
		p.voters++
	}
	switch {
	case !needsMajority || 2*p.working > p.voters:
		return p, nil
	case p.voters == 0:
		return p, refuse("it is the only voter: add another controller first")
	}
	return p, refuse("the quorum would stop, because only %d of the other %s would run: first start or remove controller %s",
		p.working, human.Count(p.voters, "voter", "voters"), strings.Join(silent, ", "))
}

// planRemove returns what makes a controller an observer.
func (o observation) planRemove(id int32) (plan, error) {
	voter, isVoter := o.last.voter(id)
	_, isKnown := o.last.controllers[ids.NodeID(id)]
	if o.last.controllers == nil {
		_, isKnown = o.last.observer(id)
	}
	if !isVoter && !isKnown {
		return plan{}, errUnknownController
	}
	p, err := o.countOthers(id, isVoter)
	if isVoter {
		p.remove = &voter
	}
	return p, err
}

var errUnknownController = refuse("it is not a voter, and the cluster knows no such controller: 'gregor quorum' shows the voters")

// planAdd returns what makes a running controller a voter. It removes the vote of an earlier disk of this controller.
func (o observation) planAdd(id int32) (plan, error) {
	voter, isVoter := o.last.voter(id)
	observer, isObserver := o.last.observer(id)
	hasCandidate := isObserver && !o.isSilent(observer)
	isDone := isVoter && o.runs(voter)
	switch {
	case isVoter && !isDone && !o.isSilent(voter), hasCandidate && !o.runs(observer):
		return plan{}, errUndecided
	case isDone && hasCandidate:
		return plan{}, refuse("two running nodes have this id, with the directories %s and %s: give the second another node.id",
			voter.Directory, observer.Directory)
	case isVoter && !isDone && !hasCandidate:
		return plan{}, errors.New("it is a voter, but does not follow the active controller: start it, or read its log")
	case !isVoter && !hasCandidate:
		return plan{}, errors.New("no running node with this id follows the active controller: " +
			"format it with --no-initial-controllers and start it, or read its log")
	}
	p, err := o.countOthers(id, !isDone)
	p.voters++
	p.working++
	if err != nil || isDone {
		return p, err
	}
	if isVoter {
		p.remove = &voter
	}
	p.add, p.listeners = &observer, o.last.controllers[ids.NodeID(id)]
	return p, o.checkCandidate(observer, p.listeners)
}

func (o observation) checkCandidate(r Replica, listeners []extensions.Listener) error {
	switch {
	case o.last.controllers == nil:
		return refuse("the active controller is Apache Kafka, and does not name the address of this node here: " +
			"give -b the address of a voter, or run kafka-metadata-quorum.sh add-controller")
	case r.LastCaughtUp < 0 || r.End < o.first.HighWatermark:
		return fmt.Errorf("%w, and is missing %d offsets of the metadata log", errCatchingUp, r.Lag)
	case len(listeners) == 0: // a controller registers when it has caught up
		return errors.New("this node is not registered as a controller: add controller to its process.roles, or read its log")
	}
	return nil
}
