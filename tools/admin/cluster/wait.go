package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
	"github.com/gregorbroker/gregor/tools/human"
)

const (
	// waitPoll is the pause between two looks at the cluster.
	waitPoll = 250 * time.Millisecond
	// relayPoll replaces waitPoll while a controller is not in sync, because each relayed request is a login in its audit log.
	relayPoll = time.Second
	// waitLine is the shortest time between two lines about what is missing.
	waitLine = time.Second
	// probeTimeout is the time after which a broker counts as hanging.
	probeTimeout = 5 * time.Second
	// maxAttempts limits the brokers that are asked for the list of brokers at the same time.
	maxAttempts = 8
)

// InSync is a cluster in which the next node may stop. Its JSON names must not change, because scripts use them.
type InSync struct {
	Brokers     int `json:"brokers"`
	Controllers int `json:"controllers"`
	Partitions  int `json:"partitions"`
	Single      int `json:"singleReplicaPartitions"` // these are unavailable while their broker is down
	// Warnings name the nodes whose stop would block writes or may repeat jobs, and the nodes that could not be checked completely.
	Warnings []string  `json:"warnings,omitempty"`
	Rack     *RackStop `json:"rack,omitempty"`
}

// waiter looks at a cluster until it is in sync.
type waiter struct {
	open func() (*kgo.Client, error)
	rack string      // all its nodes are to stop; "" = any one node
	cl   *kgo.Client // nil until the cluster has answered; the bootstrap server may be the node that restarts
	// since is the quorum at the first of the looks that found all brokers in sync. A controller that has died
	// keeps its last offset, so each one must fetch after this moment.
	since *quorum.State
	isNew bool // the last look has set since, so nothing is known to be missing yet
	// silent names who has not answered, if the time runs out during a look.
	silent error
	pause  time.Duration // before the next look
}

func (w *waiter) close() {
	if w.cl != nil {
		w.cl.Close()
	}
}

// Wait returns when the next node may stop, or all nodes of a rack unless that is "". It calls open until that succeeds,
// and report with each new line about what is missing.
func Wait(parent context.Context, open func() (*kgo.Client, error), rack string, timeout time.Duration, report func(missing string)) (InSync, error) {
	w := &waiter{open: open, rack: rack}
	defer w.close()
	ctx, cancel := context.WithTimeout(parent, timeout)
	defer cancel()
	var missing error
	var said []string
	saidAt := time.Now()
	for {
		wasNew := w.isNew
		found, err := w.look(ctx)
		if _, isRefused := errors.AsType[refusal](err); err == nil || isRefused || moves.IsPermanent(err) {
			return found, err
		}
		if ctx.Err() == nil && !errors.Is(err, context.DeadlineExceeded) {
			missing = err
		} else if missing == nil || wasNew {
			missing = w.silent
		}
		if lines := strings.Split(missing.Error(), "\n"); !slices.Equal(lines, said) && !w.isNew && time.Since(saidAt) >= waitLine {
			for _, line := range lines {
				if !slices.Contains(said, line) {
					report(line)
				}
			}
			said, saidAt = lines, time.Now()
		}
		if admin.Pause(ctx, w.pause) != nil {
			if parent.Err() != nil {
				return InSync{}, fmt.Errorf("interrupted: %w", missing)
			}
			return InSync{}, fmt.Errorf("not in sync after %v: %w", timeout, missing)
		}
	}
}

// look returns an error that says what is missing, or nil. Each node decides itself whether it is in sync (node.InSync).
// The metadata shows which nodes are down, and is all that Apache Kafka provides.
func (w *waiter) look(ctx context.Context) (found InSync, err error) {
	since := w.since
	w.silent = errors.New("the cluster does not answer")
	w.since, w.isNew, w.pause = nil, false, waitPoll
	if w.cl == nil {
		if w.cl, err = w.open(); err != nil {
			return found, err
		}
	}
	s, err := openSession(ctx, w.cl)
	if err != nil {
		return found, err
	}
	hanging, failed := probeBrokers(ctx, s)
	if hanging != nil { // the next requests might go to that broker
		w.silent = hanging
		return found, hanging
	}
	var brokers []status
	if failed == nil {
		w.silent = errors.New("a broker has not said whether it is in sync")
		brokers = brokerStatuses(ctx, s)
	}
	if err := ctx.Err(); err != nil {
		return found, err
	}
	failed = errors.Join(failed, checkStatuses("broker", brokers))
	w.silent = errors.Join(errors.New("the brokers answer, but the active controller does not"), failed)
	asking, cancel := context.WithTimeout(ctx, probeTimeout) // a broker holds the request while it reaches no controller
	defer cancel()
	now, err := quorum.Ask(asking, s)
	if err != nil && asking.Err() != nil {
		return found, w.silent
	} else if err != nil {
		return found, errors.Join(fmt.Errorf("the quorum does not answer: %w", err), failed)
	}
	found, state, err := checkBrokers(ctx, s)
	if err = errors.Join(err, failed); err != nil {
		return found, err
	}
	w.since = since
	if since == nil || since.Epoch != now.Epoch {
		w.since, w.isNew = now, true
		return found, errors.New("the cluster has just come into sync") // a broker may not yet have shown that a node has stopped
	}
	found.Controllers, err = checkVoters(since, now)
	w.silent = cmp.Or(err, errors.New("a controller has not said whether it is in sync"))
	controllers := controllerStatuses(ctx, s, now, brokers)
	if failed = checkStatuses("controller", controllers); failed != nil {
		w.pause = relayPoll
	}
	if err = errors.Join(err, failed, checkSharedIDs(now)); err != nil {
		return found, err
	}
	if found.Rack, found.Warnings, err = w.checkStop(ctx, s, state, now, brokers, controllers); err != nil {
		return found, err
	}
	found.Warnings = append(found.Warnings, longJobWarnings(ctx, s)...)
	found.Warnings = append(found.Warnings, unchecked(slices.Concat(brokers, controllers),
		"only the metadata was checked for %s, and not whether the other nodes can connect: %s")...)
	return found, nil
}

// checkStop finds out what the stop would block in a cluster that is in sync.
func (w *waiter) checkStop(ctx context.Context, s *moves.Session, p *placement, q *quorum.State,
	brokers, controllers []status) (*RackStop, []string, error) {
	if err := p.readLimits(ctx, s); err != nil {
		return nil, nil, err
	}
	if w.rack == "" {
		return nil, append(blockingStops(p, q), p.rackWarnings()...), nil
	}
	w.pause = relayPoll
	voters, err := readVoters(ctx, s, p, q, brokers, controllers)
	if err != nil {
		return nil, nil, err
	}
	return p.checkRackStop(w.rack, voters)
}

// openSession is moves.Open, but it does not wait for a broker that hangs: the client sends each attempt to another broker.
func openSession(ctx context.Context, cl *kgo.Client) (*moves.Session, error) {
	type result struct {
		s   *moves.Session
		err error
	}
	results := make(chan result, maxAttempts)
	for attempts := 0; ; attempts++ {
		if attempts < maxAttempts {
			go func() {
				s, err := moves.Open(ctx, cl)
				results <- result{s, err}
			}()
		}
		select {
		case r := <-results:
			return r.s, r.err
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(waitPoll):
		}
	}
}

// probeBrokers asks each live broker, because the controller may take a session timeout to notice that one has died or hangs.
func probeBrokers(ctx context.Context, s *moves.Session) (hanging, failed error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	errs, _ := moves.EachBroker(s, s.Live(), func(_ int32, broker kmsg.Requestor) (result, _ error) {
		_, err := moves.ReadTopics(ctx, broker, []string{}) // a broker that is cut off still answers ApiVersions
		if err != nil && ctx.Err() != nil {
			return errLate, nil
		}
		return err, nil
	})
	var late []int32
	var complaints []complaint
	for _, id := range s.Live() {
		switch err := errs[id]; {
		case errors.Is(err, errLate):
			late = append(late, id)
		case moves.IsPermanent(err):
			return nil, fmt.Errorf("broker %d: %w", id, err)
		case err != nil:
			complaints = append(complaints, complaint{node: id, reason: err.Error()})
		}
	}
	if len(late) == 1 {
		hanging = fmt.Errorf("broker %d does not answer", late[0])
	} else if late != nil {
		hanging = fmt.Errorf("%s do not answer", nameNodes("broker", late))
	}
	return hanging, byCause("broker", complaints)
}

var errLate = errors.New("no answer in time")

func checkBrokers(ctx context.Context, s *moves.Session) (found InSync, _ *placement, err error) {
	registry, err := moves.ReadRegistry(ctx, s)
	if err != nil {
		return found, nil, err
	}
	state, err := moves.ReadAll(ctx, s)
	if err != nil {
		return found, nil, err
	}
	errs := []error{state.Err(), checkDown(registry, state.Live)}
	var lacking []moves.Key
	for k, p := range state.Partitions {
		needed := moves.Without(p.Replicas, state.Moving[k].Adding)
		if p.Leader < 0 || len(moves.Without(needed, p.InSync)) > 0 {
			lacking = append(lacking, k)
		}
		if len(needed) == 1 {
			found.Single++
		}
	}
	if len(lacking) > 0 {
		errs = append(errs, fmt.Errorf("%s replicas that are not in sync, such as %v", human.Count(len(lacking), "partition has", "partitions have"), slices.MinFunc(lacking, moves.Key.Compare)))
	}
	found.Brokers, found.Partitions = len(state.Live), len(state.Partitions)
	return found, &placement{State: state, Registry: registry}, errors.Join(errs...)
}

// checkVoters returns the number of voters, and an error unless each has fetched all that was committed at `since`.
func checkVoters(since, now *quorum.State) (voters int, err error) {
	clock := quorum.LeaderClock(since.Replicas)
	for _, r := range now.Replicas {
		if r.Role != "observer" {
			voters++
		}
		if r.Role == "follower" && (r.End < since.HighWatermark || r.LastFetch <= clock) {
			err = errors.Join(err, fmt.Errorf("controller %d has not caught up", r.Node))
		}
	}
	return voters, err
}
