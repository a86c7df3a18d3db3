package balance

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SlowDiskMoveFix follows the report of a move between disks that makes no progress.
const SlowDiskMoveFix = "if its producers write faster than it copies, raise replica.alter.log.dirs.io.max.bytes.per.second, or the throttle that has set it; otherwise read the broker's log"

// Reversed returns the move that cancels m while it runs.
func (m DiskMove) Reversed() DiskMove {
	m.From, m.To = m.To, m.From
	return m
}

// Moves returns the running moves between the disks of the broker, without those whose old disk has failed.
func (d LogDirs) Moves(broker int32) (moves []DiskMove) {
	for k, log := range d.Logs {
		if log.FutureDir != "" && log.Dir != "" {
			moves = append(moves, DiskMove{k, broker, log.Dir, log.FutureDir, log.Size, "it was under way"})
		}
	}
	slices.SortFunc(moves, func(a, b DiskMove) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return moves
}

// AlterRequests returns the request for each broker that starts its moves.
func AlterRequests(moves []DiskMove) map[int32]*kmsg.AlterReplicaLogDirsRequest {
	type place struct {
		broker     int32
		dir, topic string
	}
	requests, index := map[int32]*kmsg.AlterReplicaLogDirsRequest{}, map[place]int{}
	for _, m := range moves {
		if requests[m.Broker] == nil {
			requests[m.Broker] = &kmsg.AlterReplicaLogDirsRequest{Version: 2}
		}
		req, dir, topic := requests[m.Broker], place{m.Broker, m.To, ""}, place{m.Broker, m.To, m.Topic}
		if _, found := index[dir]; !found {
			index[dir] = len(req.Dirs)
			req.Dirs = append(req.Dirs, kmsg.AlterReplicaLogDirsRequestDir{Dir: m.To})
		}
		d := &req.Dirs[index[dir]]
		if _, found := index[topic]; !found {
			index[topic] = len(d.Topics)
			d.Topics = append(d.Topics, kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: m.Topic})
		}
		t := &d.Topics[index[topic]]
		t.Partitions = append(t.Partitions, m.Partition)
	}
	return requests
}

// AlterError returns the first refusal in the answer to one of AlterRequests. A replica that the broker lacks is none: it is yet to come, or is gone.
func AlterError(resp kmsg.Response, err error) error {
	if err != nil {
		return err
	}
	for _, t := range resp.(*kmsg.AlterReplicaLogDirsResponse).Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 && p.ErrorCode != kerr.ReplicaNotAvailable.Code && p.ErrorCode != kerr.UnknownTopicOrPartition.Code {
				return fmt.Errorf("choose the log directory of %s-%d: %w", t.Topic, p.Partition, kerr.ErrorForCode(p.ErrorCode))
			}
		}
	}
	return nil
}

// NextDiskMoves divides the waiting moves into those that may start now and the rest. No broker then runs more than perBroker large ones.
func NextDiskMoves(waiting []DiskMove, brokers map[int32]LogDirs, perBroker int) (start, rest []DiskMove) {
	cost := func(bytes int64) int { return 1 + (smallMoves-1)*int(one(bytes >= smallBytes)) }
	running := map[int32]int{}
	for id, dirs := range brokers {
		for _, log := range dirs.Logs {
			running[id] += cost(log.Size) * int(one(log.FutureDir != "" && log.Dir != ""))
		}
	}
	for _, m := range waiting {
		if running[m.Broker] += cost(m.Bytes); running[m.Broker] <= perBroker*smallMoves {
			start = append(start, m)
		} else {
			rest = append(rest, m)
		}
	}
	return start, rest
}
