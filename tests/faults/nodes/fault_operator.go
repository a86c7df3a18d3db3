package nodes

import (
	"errors"
	"math/rand/v2"

	"github.com/gregorbroker/gregor/node/cluster"
)

// The mistakes of this file leave a complete copy of everything, so all guarantees hold through them.

// takeDown stops or kills nodes.
func (r *run) takeDown(rnd *rand.Rand, nodes ...int) func() error {
	if rnd.IntN(2) == 0 {
		return on(r.cluster.Stop, nodes...)
	}
	return on(r.cluster.Kill, nodes...)
}

func removedFiles(r *run, s step) error {
	return inOrder(r.takeDown(s.rnd, s.broker), r.onLogDirs(r.removeFiles(s.rnd), s.disk()), on(r.cluster.Restart, s.broker))
}

// backUp copies the disks of nodes while they are down, and lets the cluster go on.
func (r *run) backUp(rnd *rand.Rand, nodes ...int) (diskCopy, error) {
	if err := r.takeDown(rnd, nodes...)(); err != nil {
		return nil, err
	}
	backup, err := r.copyDisks(nodes...)
	r.say("the nodes %v are copied", nodes)
	return backup, errors.Join(err, inOrder(on(r.cluster.Restart, nodes...), r.inSync, r.getsPast(step{long: true})))
}

// oldCopy returns the log directories of a broker to a backup.
func oldCopy(r *run, s step) error {
	backup, err := r.backUp(s.rnd, s.broker)
	if err != nil {
		return err
	}
	r.say("the copy is put back")
	return inOrder(r.takeDown(s.rnd, s.broker), r.onLogDirs(r.putBack(backup), s.disk()), on(r.cluster.Restart, s.broker))
}

const mistypedURL = "s3://bucket/fautls"

// wrongStore restarts some brokers with a mistyped prefix, and later corrects it.
func wrongStore(r *run, s step) error {
	r.logs.tolerate(tierHasWrongStore)
	chosen := some(s.rnd, r.brokers())
	roll := func(url string) func() error {
		return func() (err error) {
			r.say("the brokers %v get the store %s", chosen, url)
			for _, id := range chosen {
				err = errors.Join(err, r.cluster.Override(id, storeKey, url), r.cluster.Restart([]int{id}))
			}
			return err
		}
	}
	return inOrder(roll(mistypedURL), r.electPreferredLeaders, r.outlastSession, roll(storeURL))
}

// formatControllers lets the controllers begin another history, and later gives them their folders back. Some brokers restart
// meanwhile.
func formatControllers(r *run, s step) error {
	all := r.controllers()
	if err := r.takeDown(s.rnd, all...)(); err != nil {
		return err
	}
	saved, err := r.copyDisks(all...)
	if err != nil {
		return err
	}
	restarted := some(s.rnd, r.brokers())[1:]
	list := []func() error{on(r.cluster.FormatAgain, all...), on(r.cluster.Launch, all...), r.outlastSession, r.goesOn(withoutController),
		on(r.end, restarted...), on(r.cluster.Launch, restarted...), r.outlastSession, on(r.end, all...)}
	for _, id := range all {
		list = append(list, onDisk(r.putBack(saved), cluster.Disk{Node: id}))
	}
	return inOrder(append(list, on(r.cluster.Restart, all...))...)
}
