// Package chart implements the Jobs that the Helm chart runs before and after a change of its release.
//
//	release       decides from the values and the state of the nodes; it does no I/O
//	jobs          reads that state, waits, and sends the requests
//	probe         asks the HTTP port of a node
//	certificate   compares a certificate with the names of the pods
//
// Both Jobs compare the cluster with the values, so they can be repeated.
package chart

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/tools/human"
)

// Release is the cluster that the chart's values describe.
type Release struct {
	ClusterID string
	Brokers   []int32
	Voters    []int32
	// RestartsBrokers and RestartsControllers report whether Kubernetes will replace the pods of that StatefulSet.
	RestartsBrokers, RestartsControllers bool
}

// health is what the HTTP port of a node reports.
type health int

const (
	stopped health = iota
	running
	inSync
)

// node is a registered broker or a voter.
type node struct {
	id     int32
	host   string
	health health
	// The remaining fields apply only to brokers.
	isFenced      bool
	replicas      int
	mayBeCordoned bool
}

// state lists the nodes in the order of their ids.
type state struct{ brokers, voters []node }

// refusal is an error that no waiting ends.
type refusal struct{ error }

func refuse(format string, args ...any) error { return refusal{fmt.Errorf(format, args...)} }

func isRefusal(err error) bool { return errors.As(err, new(refusal)) }

// split separates the nodes that the values ask for from the others.
func split(nodes []node, wanted []int32) (staying, leaving []node) {
	for _, n := range nodes {
		if slices.Contains(wanted, n.id) {
			staying = append(staying, n)
		} else {
			leaving = append(leaving, n)
		}
	}
	return staying, leaving
}

func idsOf(nodes []node) (ids []int32) {
	for _, n := range nodes {
		ids = append(ids, n.id)
	}
	return ids
}

// checkClusterID exists because a formatted node ignores the id of the values. A wrong id would show only on an empty volume.
func (r Release) checkClusterID(actual string) error {
	if actual != r.ClusterID {
		return refuse("the volumes belong to the cluster %s, not %s: set clusterId to %[1]s", human.Text(actual), r.ClusterID)
	}
	return nil
}

// dependsOnHealth reports whether the change restarts pods or removes voters. Any other change passes at once,
// because it may be the fix for a sick node. Brokers that leave do not count, because they are drained first.
func (r Release) dependsOnHealth(s state) bool {
	_, leaving := split(s.voters, r.Voters)
	return r.RestartsBrokers || r.RestartsControllers || len(leaving) > 0
}

// checkChange returns nil if Kubernetes may stop the pods that the change stops.
func (r Release) checkChange(s state) error {
	brokers, _ := split(s.brokers, r.Brokers)
	voters, leaving := split(s.voters, r.Voters)
	if len(leaving) > 0 {
		if err := checkMajority(voters, len(s.voters)); err != nil {
			return err
		}
	}
	if r.RestartsBrokers {
		if err := checkRestart(brokers); err != nil {
			return err
		}
	}
	if r.RestartsControllers {
		return checkRestart(voters)
	}
	return nil
}

// checkMajority counts the present voters, because a voter is removed only after it has stopped. A running one would join again.
func checkMajority(staying []node, voters int) error {
	if 2*len(staying) <= voters {
		return refuse("%d of %d controllers would stop: remove fewer than half in one upgrade", voters-len(staying), voters)
	}
	behind := slices.DeleteFunc(slices.Clone(staying), func(n node) bool { return n.health == inSync })
	if 2*(len(staying)-len(behind)) <= voters {
		return fmt.Errorf("the remaining controllers would have no majority, because these are not in sync: %s", human.Join(idsOf(behind), ", "))
	}
	return nil
}

// checkRestart follows Kubernetes, which replaces the pods of a StatefulSet from the highest number down, and waits for each.
// So only the nodes below the highest running one must be in sync, and a change can repair the pod at which an earlier one has stopped.
func checkRestart(nodes []node) error {
	for i, first := range slices.Backward(nodes) {
		if first.health == stopped {
			continue
		}
		for _, n := range nodes[:i] {
			if n.health != inSync {
				return fmt.Errorf("the change would stop node %d while node %d is not in sync. If only new values can repair that node, "+
					`follow "Repair a sick pod" in docs/reference/chart.md`, first.id, n.id)
			}
		}
		return nil
	}
	return errors.New("no node answers on the port 9404: allow the Job to reach that port")
}

// readyDelay exceeds the 15 s after which ready.sh reports a node in sync as ready. Kubernetes 1.37 replaces all unready pods at once.
const readyDelay = 20 * time.Second

// readiness measures for how long a change has been safe.
type readiness struct{ safeSince time.Time }

// check takes the latest result of checkChange, and returns nil if all results have been nil for readyDelay.
func (r *readiness) check(result error, now time.Time) error {
	switch {
	case result != nil:
		r.safeSince = time.Time{}
		return result
	case r.safeSince.IsZero():
		r.safeSince = now
	}
	if now.Sub(r.safeSince) < readyDelay {
		return errors.New("the nodes are in sync, but their pods may not be ready yet")
	}
	return nil
}

// checkJoined returns nil if the cluster has all nodes of the values. A fenced broker with replicas has joined earlier,
// and must not delay the change that repairs it.
func (r Release) checkJoined(s state) error {
	isStarting := func(n node) bool { return n.isFenced && n.replicas == 0 }
	brokers := idsOf(slices.DeleteFunc(slices.Clone(s.brokers), isStarting))
	return errors.Join(checkPresent("broker", r.Brokers, brokers), checkPresent("controller", r.Voters, idsOf(s.voters)))
}

func checkPresent(role string, wanted, present []int32) error {
	for _, id := range wanted {
		if !slices.Contains(present, id) {
			return fmt.Errorf("%s %d has not joined the cluster", role, id)
		}
	}
	return nil
}

// checkRemovable returns nil if the nodes that the values lack may be removed from the metadata.
func checkRemovable(brokers, voters []node) error {
	for _, n := range brokers {
		if n.replicas > 0 {
			return refuse("broker %d was stopped with replicas: raise brokers.replicas, or upgrade again to drain it", n.id)
		}
	}
	for _, n := range slices.Concat(brokers, voters) {
		if n.health != stopped {
			return fmt.Errorf("node %d has not stopped yet", n.id)
		}
	}
	return nil
}

// drainedBrokers returns the brokers that stay although an earlier change has drained them, or has begun to.
func (r Release) drainedBrokers(s state) []int32 {
	staying, _ := split(s.brokers, r.Brokers)
	return idsOf(slices.DeleteFunc(staying, func(n node) bool { return n.replicas > 0 || n.isFenced || !n.mayBeCordoned }))
}
