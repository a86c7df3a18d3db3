package nodes

import (
	"math"
	"time"
)

func kill(r *run, s step) error {
	return inOrder(on(r.checked(r.cluster.Kill), s.node), r.getsPast(s), on(r.cluster.Restart, s.node))
}

func stop(r *run, s step) error {
	return inOrder(on(r.cluster.Stop, s.node), r.getsPast(s), on(r.cluster.Restart, s.node))
}

// killTwo may leave no quorum and too few replicas, so nothing has to go on.
func killTwo(r *run, s step) error {
	return inOrder(on(r.checked(r.cluster.Kill), s.node, s.other), r.linger, on(r.cluster.Restart, s.node, s.other))
}

// killInTurn kills the next node as soon as the previous one serves again, and does not wait until that one is in sync.
func killInTurn(r *run, _ step) error {
	for _, id := range r.cluster.IDs() {
		if err := inOrder(on(r.checked(r.cluster.Kill), id), on(r.cluster.Restart, id)); err != nil {
			return err
		}
	}
	return nil
}

// killAll loses no record, because the operating system keeps what the processes have written.
func killAll(r *run, _ step) error {
	return inOrder(on(r.checked(r.cluster.Kill), r.cluster.IDs()...), on(r.cluster.Restart, r.cluster.IDs()...))
}

func restartEach(r *run, _ step) error {
	for _, id := range r.cluster.IDs() {
		if err := inOrder(on(r.cluster.Restart, id), r.inSync); err != nil {
			return err
		}
	}
	return nil
}

// stopControllers keeps all controllers away for longer than a broker's session. The leaders must go on.
func stopControllers(r *run, _ step) error {
	controllers := r.controllers()
	return inOrder(on(r.checked(r.cluster.Kill), controllers...), r.outlastSession, r.goesOn(withoutController), on(r.cluster.Restart, controllers...))
}

// end kills those of the nodes that still run.
func (r *run) end(nodes []int) error {
	for _, id := range nodes {
		if err := r.cluster.Kill([]int{id}); err != nil && r.cluster.Err(id) == nil {
			return err
		}
	}
	return nil
}

// quiet is no fault. The clients rest until idle connections and logs are closed, and seldom until producer ids have expired.
func quiet(r *run, s step) error {
	d := min(time.Duration(float64(11*time.Minute)/math.Pow(1-s.rnd.Float64(), 0.7)), 26*time.Hour)
	r.quietUntil.Store(time.Now().Add(d).UnixMilli())
	time.Sleep(d)
	r.Quiet += d
	return nil
}
