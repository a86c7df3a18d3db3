package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

func terminate(w *rig.Ward, s *node.Server) {
	w.Helper()
	_, err := s.Term(time.Minute)
	rig.Must(w.T, err)
}

// logged returns the lines of a node that match a regular expression.
func logged(s *node.Server, pattern string) []string {
	return regexp.MustCompile("(?m)^.*(?:"+pattern+").*$").FindAllString(s.Output(), -1)
}

// awaitControllerLine waits until the controller has logged a line that matches a regular expression.
func awaitControllerLine(w *rig.Ward, pattern string) {
	w.Helper()
	rig.Until(w.T, "the line "+pattern, func() bool { return len(logged(w.Controller, pattern)) > 0 })
}

// losses are the ways in which a stopped broker loses the records of t-0.
var losses = map[string]func(s *node.Server) error{
	"new disk": func(s *node.Server) error {
		if err := os.RemoveAll(s.LogDir()); err != nil {
			return err
		}
		return s.Format()
	},
	"lost tail": func(s *node.Server) error {
		return os.Truncate(filepath.Join(s.LogDir(), "t-0", "00000000000000000000.log"), 1500)
	},
}

// TestShorterLogNeverWins: both replicas and the controller lose power. The last leader returns first, and
// lacks records. The partition waits for the other replica, also across a restart of the controller.
func TestShorterLogNeverWins(t *testing.T) {
	t.Parallel()
	for name, lose := range losses {
		for _, elr := range []int{0, 1} {
			t.Run(fmt.Sprintf("%s,elr=%d", name, elr), func(t *testing.T) {
				rig.Run(t, func(t *testing.T) {
					settings := map[string]string{"broker.heartbeat.interval.ms": "100", "broker.session.timeout.ms": "2000", "gregor.http.listener": "127.0.0.1:0"}
					settings["gregor.fsync.enable"] = "false" // otherwise the journal restores the tail
					w := &rig.Ward{T: t, Brokers: map[int32]*node.Server{}}
					w.Controller = rig.StartAt(t, node.Place{ID: 100, Roles: "controller", Format: []string{"--feature", fmt.Sprint("eligible.leader.replicas.version=", elr)}}, settings)
					for id := range int32(2) {
						w.Brokers[id+1] = rig.StartAt(t, node.Place{ID: int(id + 1), Roles: "broker", Controller: w.Controller}, settings)
					}
					w.Create("t", 1, "1", 2, 1)
					for range 5 {
						w.Put(1, "t", 0, 1000)
					}
					w.AwaitISR(1, "t", 0, 1, 2)
					for _, s := range []*node.Server{w.Controller, w.Brokers[1], w.Brokers[2]} {
						rig.Must(w.T, s.Kill())
					}
					rig.Must(w.T, lose(w.Brokers[2]))
					rig.Must(w.T, w.Controller.Start())
					awaitControllerLine(w, "ERROR.*Partitions have no leader.*t-0") // broker 1 is fenced first
					rig.Must(w.T, w.Brokers[2].Start())
					awaitControllerLine(w, `WARN.*until the logs of their replicas are compared.*"brokers": \[1`)
					rig.Must(w.T, w.Controller.Kill())
					rig.Must(w.T, w.Controller.Start())
					rig.Until(t, "the new controller", func() bool {
						return rig.Metric(t, w.Controller, "gregor_controller_partitions_awaiting_recovery") == "1"
					})
					rig.Must(w.T, w.Brokers[1].Start())
					expectRecords(w, 5)
					awaitControllerLine(w, `INFO.*the logs of all replicas were compared.*"brokers": \[1\].*t-0`)
					if got := logged(w.Controller, "Unclean election"); len(got) > 0 {
						t.Errorf("no record is lost, but the controller has logged %q", got)
					}
				})
			})
		}
	}
}

// expectRecords waits until both replicas of t-0 are in sync, and checks the end of the partition.
func expectRecords(w *rig.Ward, want int64) {
	w.Helper()
	w.AwaitISR(1, "t", 0, 1, 2)
	rig.Until(w.T, "the end of the partition", func() bool {
		end, err := w.Latest(max(1, w.State(1, "t", 0).Leader), "t", 0)
		if err == nil && end < want {
			w.Fatalf("%d of %d records are left", end, want)
		}
		return err == nil
	})
}

// TestFolderRemovedAfterACleanStop: the broker that stopped last is the only eligible leader, but its log is gone.
func TestFolderRemovedAfterACleanStop(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		w := rig.NewWard(t, nil, nil, nil)
		w.Create("t", 1, "1", 2, 1)
		w.Put(1, "t", 0, 10)
		terminate(w, w.Brokers[1])
		terminate(w, w.Brokers[2])
		rig.Must(w.T, os.RemoveAll(filepath.Join(w.Brokers[2].LogDir(), "t-0")))
		rig.Must(w.T, w.Brokers[2].Start())
		rig.Must(w.T, w.Brokers[1].Start())
		expectRecords(w, 1)
	})
}

// TestFailuresAreLoggedOnce: one line and one metric describe all partitions that a failure affects. The
// preferred leader returns long before leader.imbalance.check.interval.seconds.
func TestFailuresAreLoggedOnce(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		w := rig.NewWard(t, map[string]string{"gregor.http.listener": "127.0.0.1:0"}, nil, nil)
		w.Create("t", 30, "1", 2, 1)
		w.Create("alone", 20, "1", 2)
		rig.Must(w.T, w.Brokers[2].Kill())
		awaitControllerLine(w, `WARN.*Partitions have no leader.*"count": 20.*alone-0`)
		if got := logged(w.Controller, "WARN.*left the ISR"); len(got) != 1 || !strings.Contains(got[0], `"count": 30`) {
			t.Errorf("lines about the ISR: %q", got)
		}
		if shrinks, lost := rig.Metric(t, w.Controller, "gregor_controller_isr_shrinks_total"), rig.Metric(t, w.Controller, "gregor_controller_leaders_lost_total"); shrinks != "30" || lost != "20" {
			t.Errorf("%s shrinks, %s lost leaders", shrinks, lost)
		}
		rig.Must(w.T, w.Brokers[2].Start())
		rig.Until(t, "the preferred leader", func() bool { return w.State(1, "t", 29).Leader == 2 })
	})
}

func TestRollingRestartCausesNoWarning(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		all := rig.ThreeCombined(t, rig.Context(t), nil)
		w := &rig.Ward{T: t, Brokers: map[int32]*node.Server{1: all[0], 2: all[1], 3: all[2]}}
		w.Create("single", 1, "1", 1)
		for round := range 4 {
			s := all[round%3]
			if round == 3 {
				s, _ = rig.ActiveController(t, all...)
			}
			for p := range int32(3) {
				w.Put(1, "spread", p, 10)
			}
			terminate(w, s)
			rig.Must(w.T, s.Start())
			for p := range int32(30) {
				w.AwaitISR(int32(s.ID()), "spread", p, 1, 2, 3)
			}
		}
		for _, s := range all { // the last node finds no quorum
			terminate(w, s)
		}
		for _, s := range all {
			for _, line := range logged(s, " WARN | ERROR ") {
				t.Errorf("node %d: %s", s.ID(), line)
			}
		}
	})
}
