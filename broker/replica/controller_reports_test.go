package replica

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// listener is a controller that records the requests.
type listener struct {
	dirs    chan *kmsg.AssignReplicasToDirsRequest
	alters  chan *kmsg.AlterPartitionRequest
	failing []error // errors of the next requests; a kerr.Error is the code of the whole response
	code    int16   // error code of every partition
}

func (l *listener) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	var whole *kerr.Error
	if len(l.failing) > 0 {
		err := l.failing[0]
		l.failing = l.failing[1:]
		if !errors.As(err, &whole) {
			return nil, err
		}
	}
	switch r := req.(type) {
	case *kmsg.AssignReplicasToDirsRequest:
		l.dirs <- r
		resp := r.ResponseKind().(*kmsg.AssignReplicasToDirsResponse)
		if whole != nil {
			resp.ErrorCode = whole.Code
			return resp, nil
		}
		for _, d := range r.Directories {
			out := kmsg.AssignReplicasToDirsResponseDirectory{ID: d.ID}
			for _, t := range d.Topics {
				x := kmsg.AssignReplicasToDirsResponseDirectoryTopic{TopicID: t.TopicID}
				for _, p := range t.Partitions {
					x.Partitions = append(x.Partitions, kmsg.AssignReplicasToDirsResponseDirectoryTopicPartition{Partition: p.Partition, ErrorCode: l.code})
				}
				out.Topics = append(out.Topics, x)
			}
			resp.Directories = append(resp.Directories, out)
		}
		return resp, nil
	case *kmsg.AlterPartitionRequest:
		l.alters <- r
		resp := r.ResponseKind().(*kmsg.AlterPartitionResponse)
		for _, t := range r.Topics {
			x := kmsg.AlterPartitionResponseTopic{TopidID: t.TopicID}
			for _, p := range t.Partitions {
				x.Partitions = append(x.Partitions, kmsg.AlterPartitionResponseTopicPartition{Partition: p.Partition, ErrorCode: l.code})
			}
			resp.Topics = append(resp.Topics, x)
		}
		return resp, nil
	}
	panic("unexpected request")
}

// reporting returns a world that sends its reports to l.
func reporting(t *testing.T, l *listener) *world {
	w := unregistered(t, l)
	w.m.MarkStrays()
	return w
}

// unregistered returns the same world as reporting(), but its metadata does not contain the
// registration of this process yet.
func unregistered(t *testing.T, l *listener) *world {
	w := newWorld(t)
	l.dirs, l.alters = make(chan *kmsg.AssignReplicasToDirsRequest, 10), make(chan *kmsg.AlterPartitionRequest, 10)
	w.m.opts.Controller, w.m.opts.BrokerEpoch = l, func() int64 { return 7 }
	w.apply(&records.FeatureLevelRecord{Name: image.MetadataVersionFeature, FeatureLevel: int16(image.LatestMetadataVersion)},
		&records.RegisterBrokerRecord{BrokerID: 1, BrokerEpoch: 7, LogDirs: []ids.DirectoryID{homeDir}})
	w.m.workers.Schedule(w.m.reporter.run)
	t.Cleanup(w.m.Close)
	return w
}

// Until this process is registered, another process may be registered with its broker id. Before the
// registration nothing must be reported, and reports must never contain the broker epoch of the other
// process.
func TestNothingIsReportedBeforeTheRegistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &listener{}
		w := unregistered(t, l)
		w.m.opts.BrokerEpoch = func() int64 { return 99 }
		w.create("a", 1, 1, 1)
		w.mustAppend(tp("a", 0), 1)
		synctest.Wait()
		if len(l.dirs) > 0 || w.pending() != 1 {
			t.Fatalf("%d reports of a process that is not registered, %d pending", len(l.dirs), w.pending())
		}
		w.m.MarkStrays()
		if req := <-l.dirs; req.BrokerEpoch != 99 {
			t.Errorf("reported under epoch %d, registered with 99", req.BrokerEpoch)
		}
	})
}

func (w *world) pending() int {
	w.m.reporter.mu.Lock()
	defer w.m.reporter.mu.Unlock()
	return len(w.m.reporter.list)
}

func TestDirectoryIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &listener{}
		w := reporting(t, l)
		w.create("a", 1, 2, 1)
		synctest.Wait()
		if len(l.dirs) > 0 {
			t.Fatal("reported before it was opened")
		}
		w.mustAppend(tp("a", 0), 1)
		w.mustAppend(tp("a", 1), 1)
		synctest.Wait()
		var told []int32
		for len(l.dirs) > 0 {
			req := <-l.dirs
			if req.BrokerID != 1 || req.BrokerEpoch != 7 || len(req.Directories) != 1 || req.Directories[0].ID != homeDir || req.Directories[0].Topics[0].TopicID != idOf("a", 1) {
				t.Fatalf("%+v", req)
			}
			for _, p := range req.Directories[0].Topics[0].Partitions {
				told = append(told, p.Partition)
			}
		}
		if !slices.Equal(told, []int32{0, 1}) || w.pending() != 0 {
			t.Errorf("reported %v, %d queued", told, w.pending())
		}
		w.apply(&records.PartitionChangeRecord{TopicID: idOf("a", 1), Leader: -2, LeaderRecoveryState: -1, Directories: []ids.DirectoryID{homeDir}})
		synctest.Wait()
		if len(l.dirs) > 0 || w.pending() > 0 {
			t.Error("reported again what the metadata contains")
		}
		// An operator's tool, or a controller restored from a backup, may record a different directory.
		w.apply(&records.PartitionChangeRecord{TopicID: idOf("a", 1), Leader: -2, LeaderRecoveryState: -1, Directories: []ids.DirectoryID{{9, 9}}})
		synctest.Wait()
		if len(l.dirs) != 1 {
			t.Errorf("%d reports of a wrong directory", len(l.dirs))
		}
	})
}

func TestReportsAreRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &listener{failing: []error{errors.New("no connection"), kerr.StaleBrokerEpoch}}
		w := reporting(t, l)
		begin := time.Now()
		w.create("a", 1, 1, 1)
		w.mustAppend(tp("a", 0), 1)
		<-l.dirs // the whole request is refused
		<-l.dirs
		synctest.Wait()
		if passed := time.Since(begin); passed != 3*reportPause || w.pending() != 0 {
			t.Errorf("after %v, %d left", passed, w.pending())
		}
	})
}

func TestLeaderReportsItsRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &listener{}
		w := reporting(t, l)
		w.create("a", 1, 1, 1)
		w.apply(&records.PartitionChangeRecord{TopicID: idOf("a", 1), Leader: 1, ISR: []ids.NodeID{1}, LeaderRecoveryState: 1})
		req := <-l.alters
		p := req.Topics[0].Partitions[0]
		if req.Version != 3 || req.BrokerEpoch != 7 || p.LeaderEpoch != 1 || p.PartitionEpoch != 1 || p.LeaderRecoveryState != 0 || len(p.NewEpochISR) != 1 || p.NewEpochISR[0].BrokerID != 1 {
			t.Errorf("%+v", req)
		}
		synctest.Wait()
		if w.pending() != 0 {
			t.Error("still on the list")
		}
		l.code = kerr.InvalidUpdateVersion.Code // this error means that the broker will get newer metadata
		w.apply(&records.PartitionChangeRecord{TopicID: idOf("a", 1), Leader: 1, ISR: []ids.NodeID{1}, LeaderRecoveryState: -1})
		<-l.alters
		synctest.Wait()
		if w.pending() != 0 || len(l.alters) > 0 {
			t.Error("a request that came too late is repeated")
		}
		l.code = kerr.UnknownServerError.Code
		w.apply(&records.PartitionChangeRecord{TopicID: idOf("a", 1), Leader: 1, ISR: []ids.NodeID{1}, LeaderRecoveryState: -1})
		<-l.alters
		synctest.Wait()
		if w.pending() != 1 {
			t.Error("a refusal is forgotten")
		}
		w.apply(&records.PartitionChangeRecord{TopicID: idOf("a", 1), Leader: -2, LeaderRecoveryState: 0})
		time.Sleep(reportPause) // on the synthetic clock
		synctest.Wait()
		if w.pending() != 0 || len(l.alters) > 0 {
			t.Errorf("%d queued, %d reported after the metadata contains the change", w.pending(), len(l.alters))
		}
	})
}

// A follower has caught up before its broker was unfenced. It joins the ISR as soon as the broker is unfenced,
// although it sends no new position.
func TestFollowerJoinsWhenItsBrokerIsUnfenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &listener{}
		w := reporting(t, l)
		w.apply(&records.RegisterBrokerRecord{BrokerID: 2, BrokerEpoch: 8, Fenced: true})
		w.create("a", 1, 1, 1, 2)
		w.lead("a", 1, 1, 1)
		w.mustAppend(tp("a", 0), 1)
		_, err := w.m.Read(tp("a", 0), ReadOptions{From: 1, MaxBytes: 100, Isolation: LogEnd, CurrentEpoch: ids.NoEpoch, LastFetchedEpoch: ids.NoEpoch,
			Follower: &FollowerFetch{ID: 2, FirstRead: true, BrokerEpoch: 8}})
		synctest.Wait()
		if err != nil || len(l.alters) > 0 {
			t.Fatalf("%d changes of the ISR, %v", len(l.alters), err)
		}
		w.apply(&records.UnfenceBrokerRecord{ID: 2, Epoch: 8})
		synctest.Wait()
		if len(l.alters) != 1 || len((<-l.alters).Topics[0].Partitions[0].NewEpochISR) != 2 {
			t.Error("the follower did not join")
		}
	})
}

func TestFollowersReportNoISR(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &listener{}
		w := reporting(t, l)
		w.create("a", 1, 1, 2, 1)
		w.apply(&records.PartitionChangeRecord{TopicID: idOf("a", 1), Leader: 2, ISR: []ids.NodeID{2}, LeaderRecoveryState: 1})
		synctest.Wait()
		if len(l.alters)+len(l.dirs) > 0 || w.pending() > 0 {
			t.Error("a follower reported")
		}
	})
}

// The follower restarts between two attempts of the same proposal. Its new process must prove that it has caught up (KIP-903).
func TestRepeatedProposalNamesTheProcessThatHadCaughtUp(t *testing.T) {
	for position, want := range map[ids.Offset][]int64{0: {8}, 1: {8, 9}} {
		synctest.Test(t, func(t *testing.T) {
			l := &listener{}
			w := reporting(t, l)
			w.create("a", 1, 1, 1, 2)
			w.lead("a", 1, 1, 1)
			w.mustAppend(tp("a", 0), 1)
			w.apply(&records.PartitionChangeRecord{TopicID: idOf("a", 1), Leader: -2, LeaderRecoveryState: -1, Directories: []ids.DirectoryID{homeDir, {}}})
			synctest.Wait()
			l.failing, l.code = []error{context.DeadlineExceeded}, kerr.IneligibleReplica.Code
			startAndFetch := func(epoch int64, from ids.Offset) {
				w.apply(&records.RegisterBrokerRecord{BrokerID: 2, BrokerEpoch: epoch})
				res, err := w.m.Read(tp("a", 0), ReadOptions{From: from, MaxBytes: 100, Isolation: LogEnd, CurrentEpoch: ids.NoEpoch,
					LastFetchedEpoch: ids.NoEpoch, Follower: &FollowerFetch{ID: 2, FirstRead: true, BrokerEpoch: epoch}})
				if err != nil {
					t.Fatal(err)
				}
				res.release()
				synctest.Wait()
			}
			startAndFetch(8, 1)
			startAndFetch(9, position)
			time.Sleep(reportMaxWait)
			var proposed []int64
			for len(l.alters) > 0 {
				isr := (<-l.alters).Topics[0].Partitions[0].NewEpochISR
				proposed = append(proposed, isr[1].BrokerEpoch)
				if isr[0].BrokerEpoch != 7 {
					t.Errorf("the leader has the broker epoch %d", isr[0].BrokerEpoch)
				}
			}
			if !slices.Equal(proposed, want) {
				t.Errorf("the new process is at offset %d: the proposals have the broker epochs %v, want %v", position, proposed, want)
			}
		})
	}
}
