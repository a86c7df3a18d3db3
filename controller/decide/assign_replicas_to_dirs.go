package decide

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AssignReplicasToDirs records in which log directory a broker stores its replicas (KIP-858). It can
// also change the leader or the ISR of a partition. If the partition has no leader and this replica
// can lead now, the replica becomes the leader. If the directory is offline, the replica is removed
// from the ISR. The controller could not remove the replica earlier: when the broker reported the
// failed directory in a heartbeat, the controller did not know yet that the replica was in this
// directory. A replica whose former directory is gone is no longer eligible as leader.
func AssignReplicasToDirs(e *Env, req *kmsg.AssignReplicasToDirsRequest) (Decision, error) {
	if !e.mv().SupportsDirectories() {
		return Decision{}, errorf(kerr.UnsupportedVersion, "Directory assignment is not supported yet.")
	}
	b, refusal := e.checkEpoch(req.BrokerID, req.BrokerEpoch)
	if refusal != nil {
		return Decision{}, refusal
	}
	a := assignment{Env: e, broker: b}
	resp := req.ResponseKind().(*kmsg.AssignReplicasToDirsResponse)
	for i := range req.Directories {
		resp.Directories = append(resp.Directories, a.directory(&req.Directories[i]))
	}
	a.d.Reply = resp
	return a.d, nil
}

// assignment is the state of one AssignReplicasToDirs request.
type assignment struct {
	*Env
	broker *image.Broker
	d      Decision
}

func (a *assignment) directory(in *kmsg.AssignReplicasToDirsRequestDirectory) kmsg.AssignReplicasToDirsResponseDirectory {
	out := kmsg.NewAssignReplicasToDirsResponseDirectory()
	out.ID = in.ID
	for i := range in.Topics {
		t := kmsg.NewAssignReplicasToDirsResponseDirectoryTopic()
		t.TopicID = in.Topics[i].TopicID
		topic := a.Image.Topics.ByID(t.TopicID)
		for _, p := range in.Topics[i].Partitions {
			r := kmsg.NewAssignReplicasToDirsResponseDirectoryTopicPartition()
			r.Partition, r.ErrorCode = p.Partition, a.partition(topic, p.Partition, in.ID)
			t.Partitions = append(t.Partitions, r)
		}
		out.Topics = append(out.Topics, t)
	}
	return out
}

func (a *assignment) partition(topic *image.Topic, index int32, dir ids.DirectoryID) (code int16) {
	if topic == nil {
		return kerr.UnknownTopicID.Code
	}
	p := topic.Partition(index)
	switch {
	case p == nil:
		return kerr.UnknownTopicOrPartition.Code
	case !p.Has(a.broker.ID):
		return kerr.NotLeaderForPartition.Code
	case !a.ownsDirectory(dir):
		return kerr.LogDirNotFound.Code
	case dir == ids.FullDir && a.needsReplica(p, a.minISR(topic), a.broker.ID):
		return 0
	}
	c := a.newChange(p, a.minISR(topic), a.active)
	c.moved, c.election = &replicaLocation{a.broker.ID, dir}, a.electionOf(topic.Name)
	if !a.broker.DirectoryOnline(dir) {
		c.isr = without(c.isr, a.broker.ID)
	}
	if hasNewDirectory(p, a.broker, dir) {
		c.disqualify(a.broker.ID)
	}
	a.elect(&a.d, c, topic.ID, index)
	return 0
}

// ownsDirectory reports whether dir belongs to the registered process of the broker: the process has
// registered the directory or reported it as failed. The check is needed if a second process runs with
// the same broker id. The second process can read the first process's epoch in the metadata, and
// report its own directories with this epoch. Kafka accepts these directories, and the replicas of the
// first process go offline.
func (a *assignment) ownsDirectory(dir ids.DirectoryID) bool {
	return dir == ids.LostDir || dir == ids.FullDir || a.broker.DirectoryOnline(dir) || slices.Contains(a.Sessions.offlineDirs(a.broker.ID), [16]byte(dir))
}
