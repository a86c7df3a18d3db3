package nodes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tools/admin/doctor"
)

// wrongClock sets the system clock of one node ahead or back, by more than any retention in most cases. In half of the cases the
// node also starts with that clock. Everything goes on, nothing expires early, and doctor names the node.
func wrongClock(r *run, s step) error {
	const day = 24 * time.Hour
	ahead := pick(s.rnd, 8*day, 8*day, -8*day, 2*time.Hour, -time.Minute, 400*day)
	restarts := s.rnd.IntN(2) == 0
	r.say("the clock is ahead by %v; restart: %v", ahead, restarts)
	if err := r.cluster.SetClockError(s.node, ahead); err != nil {
		return err
	}
	if restarts {
		if err := r.cluster.Restart([]int{s.node}); err != nil {
			return err
		}
	}
	correct := func() error { return r.cluster.SetClockError(s.node, 0) }
	return inOrder(r.outlastSession, r.goesOn(everything), func() error { return r.awaitClockFinding(s.node) }, correct)
}

func (r *run) awaitClockFinding(node int) error {
	namesNode := func(line string) bool {
		return strings.HasPrefix(line, fmt.Sprintf("node %d:", node)) && strings.Contains(line, string(doctor.ClocksDiffer))
	}
	return r.retry("doctor to name the wrong clock", func(context.Context) error {
		if lines := r.examine(); !slices.ContainsFunc(lines, namesNode) {
			return fmt.Errorf("silent-doctor: it says %q", lines)
		}
		return nil
	})
}
