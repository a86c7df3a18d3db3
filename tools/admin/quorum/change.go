package quorum

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

const (
	pollInterval   = 100 * time.Millisecond
	attemptTimeout = 8 * time.Second
	// obstacleTimeout limits each wait but that for a controller that catches up. It allows a start and an election.
	obstacleTimeout = 15 * time.Second
	// reportInterval is the shortest time between two reports of what is missing.
	reportInterval = 2 * time.Second
)

// Change is the result of Add or Remove. Its JSON names must not change, because scripts use them.
type Change struct {
	Node int32 `json:"node"`
	// Added and Removed are the directory ids that have got and lost the vote. Both are empty if nothing was to do.
	Added   string `json:"addedDirectory"`
	Removed string `json:"removedDirectory"`
	Address string `json:"address"`
	Voters  int    `json:"voters"`        // after the change
	Working int    `json:"workingVoters"` // those of them that run
	DryRun  bool   `json:"dryRun"`
}

// Options are those of Add and Remove.
type Options struct {
	DryRun  bool
	Timeout time.Duration
	Report  func(missing string) // is called during a long wait
}

// Add makes a running controller a voter, when it has caught up. If an earlier disk of the controller has the vote, Add
// removes that first. It changes nothing if the controller is a running voter.
func Add(ctx context.Context, c *Connection, id int32, o Options) (Change, error) {
	return newChanger(c, id, o, observation.planAdd).run(ctx)
}

// Remove makes a voter an observer, unless the remaining voters would have no running majority. It changes nothing if
// the controller is no voter.
func Remove(ctx context.Context, c *Connection, id int32, o Options) (Change, error) {
	return newChanger(c, id, o, observation.planRemove).run(ctx)
}

// changer compares the quorum with the goal and sends one request, until nothing is left to do. So an answer that is
// lost does no harm, and the result is a committed state.
type changer struct {
	Options
	to     *Connection
	plan   func(observation, int32) (plan, error)
	first  *State // of the observation; nil after a request
	result Change
	// hasRemoved is set when the quorum has confirmed the removal of result.Removed.
	hasRemoved bool
}

func newChanger(c *Connection, id int32, o Options, plan func(observation, int32) (plan, error)) *changer {
	return &changer{Options: o, to: c, plan: plan, result: Change{Node: id, DryRun: o.DryRun}}
}

func (c *changer) run(ctx context.Context) (Change, error) {
	if err := c.to.checkMayAlter(ctx); err != nil {
		return Change{}, err
	}
	start := time.Now()
	progressAt, reportedAt, reported := start, start, ""
	for {
		done, err := c.step(ctx)
		if done {
			return c.result, nil
		}
		if err == nil || errors.Is(err, errCatchingUp) && !c.DryRun {
			progressAt = time.Now()
		}
		if err == nil {
			continue
		}
		if isFinal(err) || time.Since(progressAt) > obstacleTimeout || time.Since(start) > c.Timeout {
			return Change{}, c.withOutcome(err)
		}
		if err.Error() != reported && time.Since(reportedAt) >= reportInterval {
			reported, reportedAt = err.Error(), time.Now()
			c.Report(reported)
		}
		if err := admin.Pause(ctx, pollInterval); err != nil {
			return Change{}, c.withOutcome(err)
		}
	}
}

// isFinal reports whether another attempt would fail too. DUPLICATE_VOTER and VOTER_NOT_FOUND answer a request that
// was repeated on its way, and the next state shows what has happened.
func isFinal(err error) bool {
	var code *kerr.Error
	if errors.As(err, &code) {
		return !code.Retriable && code != kerr.DuplicateVoter && code != kerr.VoterNotFound
	}
	return errors.As(err, new(refusal))
}

// withOutcome adds to an error that the voters may have changed nevertheless.
func (c *changer) withOutcome(err error) error {
	if c.result.Added == "" && c.result.Removed == "" {
		return err
	}
	return fmt.Errorf("%w\nThe voters may have changed: 'gregor quorum' shows them, and the command can be repeated", err)
}

// step looks at the quorum, and sends the next request of the plan.
func (c *changer) step(ctx context.Context) (done bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	state, err := c.to.describe(ctx)
	if err != nil {
		c.to.Close() // another controller may be active now
		return false, err
	}
	if c.first == nil || c.first.Epoch != state.Epoch {
		c.first = state
	}
	seen := observation{c.first, state}
	if err := seen.checkChangeable(); err != nil {
		return false, err
	}
	p, err := c.plan(seen, c.result.Node)
	if errors.Is(err, errUnknownController) && c.result.Removed != "" { // it has stopped, and was not registered
		p, err = seen.countOthers(c.result.Node, false)
	}
	if err != nil {
		return false, err
	}
	if c.hasRemoved && p.remove != nil && p.remove.Directory == c.result.Removed {
		return false, refuse("it has joined again, because it has controller.quorum.auto.join.enable=true: stop it first")
	}
	c.record(p, state)
	if c.DryRun || p.add == nil && p.remove == nil {
		return true, nil
	}
	c.first = nil
	return false, c.send(ctx, p)
}

func (c *changer) record(p plan, state *State) {
	c.result.Voters, c.result.Working = p.voters, p.working
	if voter, ok := state.voter(c.result.Node); ok {
		c.result.Address = voter.Address
	}
	if p.remove != nil {
		c.result.Removed = p.remove.Directory
	}
	if p.add != nil {
		leader, _ := state.voter(state.Leader)
		i := slices.IndexFunc(p.listeners, func(l extensions.Listener) bool { return l.Name == leader.Listener })
		l := p.listeners[max(i, 0)]
		c.result.Added, c.result.Address = p.add.Directory, net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port)))
	}
}

func (c *changer) send(ctx context.Context, p plan) error {
	if p.remove != nil {
		directory, _ := ids.ParseUUID(p.remove.Directory) // ask has printed it
		err := RemoveVoter(ctx, c.to, p.remove.Node, directory)
		c.hasRemoved = err == nil
		return err
	}
	var listeners []kmsg.AddRaftVoterRequestListener
	for _, l := range p.listeners {
		listeners = append(listeners, kmsg.AddRaftVoterRequestListener{Name: l.Name, Host: l.Host, Port: l.Port})
	}
	directory, _ := ids.ParseUUID(p.add.Directory)
	err := AddVoter(ctx, c.to, p.add.Node, directory, listeners)
	if errors.Is(err, kerr.RequestTimedOut) {
		return fmt.Errorf("%w; check that the active controller can reach %s and log in there", err, c.result.Address)
	}
	return err
}
