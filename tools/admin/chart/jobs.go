package chart

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/cluster"
	"github.com/gregorbroker/gregor/tools/admin/logdir"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
)

const (
	attemptTimeout = 30 * time.Second
	attemptPause   = 2 * time.Second
	// contactLimit is short, because waiting does not fix a login or TLS that differs from that of the running nodes.
	contactLimit = 20 * time.Second
	syncLimit    = 5 * time.Minute
)

// Jobs runs the steps around a change of a release.
type Jobs struct {
	Release
	// Open returns a client. Each attempt uses a new one, because pods change their addresses.
	Open func(...kgo.Opt) (*kgo.Client, error)
	// Report is called with each new reason for a wait.
	Report func(reason string)
}

// Before returns when the change is safe, with the brokers that the caller must drain first. It changes nothing.
func (j *Jobs) Before(ctx context.Context) (surplus []int32, _ error) {
	err := j.retry(ctx, contactLimit, j.compareClusterID)
	if isRefusal(err) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("the new values do not reach the cluster. TLS and logins cannot be turned on or off, "+
			"and the nodes need two minutes to load a new password: %w", err)
	}
	check := func(ctx context.Context, cl *kgo.Client) error {
		s, err := readState(ctx, cl)
		if err != nil {
			return err
		}
		_, leaving := split(s.brokers, j.Brokers)
		surplus = idsOf(leaving)
		if !j.dependsOnHealth(s) {
			return nil
		}
		if err := probeAll(ctx, s.brokers, s.voters); err != nil {
			return err
		}
		return j.checkChange(s)
	}
	var pods readiness
	err = j.retry(ctx, syncLimit, func(ctx context.Context, cl *kgo.Client) error {
		err := check(ctx, cl)
		if j.RestartsBrokers || j.RestartsControllers {
			return pods.check(err, time.Now())
		}
		return err
	})
	return surplus, err
}

// After removes the stopped nodes from the metadata, and returns when the new nodes have joined. Only ctx limits its time.
// It calls announce before each change. A dry run looks at the cluster once.
func (j *Jobs) After(ctx context.Context, dryRun bool, announce func(change string)) error {
	limit := time.Duration(math.MaxInt64)
	if dryRun {
		limit = 0
	}
	if err := j.retry(ctx, limit, j.compareClusterID); err != nil {
		return err
	}
	return j.retry(ctx, limit, func(ctx context.Context, cl *kgo.Client) error {
		s, err := readState(ctx, cl)
		if err != nil {
			return err
		}
		changes, err := j.changesAfter(ctx, s)
		if err != nil {
			return err
		}
		for _, c := range changes {
			announce(c.text)
			if dryRun {
				continue
			}
			if err := c.send(ctx, cl); err != nil {
				return fmt.Errorf("%s: %w", c.text, err)
			}
		}
		return j.checkJoined(s)
	})
}

type step func(context.Context, *kgo.Client) error

// retry repeats a step until it succeeds or is refused. No attempt begins after the limit.
func (j *Jobs) retry(ctx context.Context, limit time.Duration, do step) error {
	began, reported := time.Now(), ""
	for {
		err := j.attempt(ctx, do)
		if err == nil || isRefusal(err) || time.Since(began) >= limit {
			return err
		}
		if err.Error() != reported {
			reported = err.Error()
			j.Report(reported)
		}
		if interruption := admin.Pause(ctx, attemptPause); interruption != nil {
			return errors.Join(interruption, err)
		}
	}
}

func (j *Jobs) attempt(ctx context.Context, do step) error {
	cl, err := j.Open()
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	return do(ctx, cl)
}

func (j *Jobs) compareClusterID(ctx context.Context, cl *kgo.Client) error {
	resp, err := admin.DescribeCluster(ctx, cl, admin.AllBrokers)
	if err != nil {
		return err
	}
	return j.checkClusterID(resp.ClusterID)
}

// readState leaves out the health of the nodes.
func readState(ctx context.Context, cl *kgo.Client) (s state, _ error) {
	brokers, err := cluster.BrokersWithCordons(ctx, cl)
	if len(brokers) == 0 { // the errors of single brokers must not prevent their repair
		return s, cmp.Or(err, admin.ErrNoAnswer)
	}
	for _, b := range brokers {
		s.brokers = append(s.brokers, node{id: b.ID, host: b.Host, isFenced: b.Fenced, replicas: b.Replicas, mayBeCordoned: b.Cordon != "none"})
	}
	q, err := quorum.Ask(ctx, cl)
	if err != nil {
		return s, fmt.Errorf("the quorum does not answer: %w", err)
	}
	for _, r := range q.Replicas {
		if r.Role != "observer" {
			host, _, _ := net.SplitHostPort(r.Address) // a voter without an address counts as stopped
			s.voters = append(s.voters, node{id: r.Node, host: host})
		}
	}
	slices.SortFunc(s.voters, func(a, b node) int { return cmp.Compare(a.id, b.id) })
	return s, nil
}

// change is one request of the Job after a change of the release.
type change struct {
	text string
	send step
}

func (j *Jobs) changesAfter(ctx context.Context, s state) (changes []change, _ error) {
	_, brokers := split(s.brokers, j.Brokers)
	_, voters := split(s.voters, j.Voters)
	if err := probeAll(ctx, brokers, voters); err != nil {
		return nil, err
	}
	if err := checkRemovable(brokers, voters); err != nil {
		return nil, err
	}
	add := func(action string, ids []int32, send func(context.Context, *kgo.Client, int32) error) {
		for _, id := range ids {
			sendForID := func(ctx context.Context, cl *kgo.Client) error { return send(ctx, cl, id) }
			changes = append(changes, change{fmt.Sprint(action, " ", id), sendForID})
		}
	}
	add("remove controller", idsOf(voters), j.removeVoter)
	add("unregister broker", idsOf(brokers), unregister)
	add("uncordon broker", j.drainedBrokers(s), uncordon)
	return changes, nil
}

func (j *Jobs) removeVoter(ctx context.Context, cl *kgo.Client, id int32) error {
	c := quorum.Connect(ctx, cl, j.Open)
	defer c.Close()
	_, err := quorum.Remove(ctx, c, id, quorum.Options{Timeout: attemptTimeout, Report: j.Report})
	return err
}

// unregister counts the replicas again, because the state lacks those of topics that had an error.
func unregister(ctx context.Context, cl *kgo.Client, id int32) error {
	if err := cluster.CheckRemovable(ctx, cl, id); err != nil {
		return err
	}
	return cluster.Unregister(ctx, cl, id)
}

func uncordon(ctx context.Context, cl *kgo.Client, id int32) error {
	_, err := (&logdir.Cordoning{Broker: id}).Run(ctx, cl)
	return err
}
