package nodes

import (
	"errors"
	"time"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/node/faultnet"
)

// slowTime is long enough for the controller to find a broker slow.
const slowTime = 20 * time.Second

// slowBroker slows the links, the disks or the process of a broker. In a long step another broker then dies, so the
// partitions need the replicas that have just left their ISRs.
func slowBroker(r *run, s step) error {
	r.sick = s.broker
	disk, delay := cluster.Disk{Node: s.broker}, time.Duration(logUniform(s.rnd, 30, 200))*time.Millisecond
	var err error
	switch s.rnd.IntN(3) {
	case 0:
		err = r.setLinks(s.broker, faultnet.Link{Latency: delay, BytesPerSecond: logUniform(s.rnd, 25_000, 1_000_000)})
		time.Sleep(slowTime)
	case 1:
		err = r.cluster.SetDiskFault(disk, faultdisk.Fault{Delay: delay})
		time.Sleep(slowTime)
	default:
		for began := time.Now(); time.Since(began) < slowTime; {
			err = errors.Join(err, r.pauseNode(s.broker, 4*delay, delay))
		}
	}
	repair := func() error { return errors.Join(err, r.drawLatencies(), r.repairDisk(disk)) }
	if !s.long || s.other == s.broker {
		return repair()
	}
	r.alsoSick = s.other
	return inOrder(on(r.cluster.Kill, s.other), r.outlastSession, repair, on(r.cluster.Restart, s.other))
}

func (r *run) setLinks(node int, l faultnet.Link) (err error) {
	for _, other := range r.cluster.IDs() {
		if other != node {
			err = errors.Join(err, r.cluster.SetLink(node, other, l))
		}
	}
	return err
}
