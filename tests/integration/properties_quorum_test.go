package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// The mutation quota permits four partitions in the configured period of 4000 s. The metadata log begins a
// new segment after 8 MiB. Each change waits for controller.quorum.append.linger.ms, unless it is written
// together with an earlier one.
func TestControllerKeysHaveAnEffect(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		data := t.TempDir()
		b := startBroker(t, "log.dirs="+data, "controller.quota.window.num=2", "controller.quota.window.size.seconds=2000",
			"metadata.log.segment.bytes=8388608", "controller.quorum.append.linger.ms=100")
		delayed := 0 // number of delayed changes in a row
		b.changeMetadata("five delayed changes", func(took time.Duration) bool {
			if delayed++; took < 90*time.Millisecond {
				delayed = 0
			}
			return delayed == 5
		})

		b.SetQuota("controller_mutation_rate", 0.001, "user", "ANONYMOUS")
		for i, want := range []error{nil, nil, kerr.ThrottlingQuotaExceeded} {
			if err := b.Create(fmt.Sprint(i), int32(3-i), 1); err != want {
				t.Errorf("topic %d: %v, want %v", i, err, want)
			}
		}

		for i := range 3 {
			ask[*kmsg.AlterClientQuotasResponse](b, largeQuotas(i))
		}
		rig.AwaitFile(t, data+"/__cluster_metadata-0/*[1-9]*.log", "")
	})
}

// largeQuotas returns a request that adds 3 MB to the metadata log.
func largeQuotas(request int) *kmsg.AlterClientQuotasRequest {
	req := kmsg.NewPtrAlterClientQuotasRequest()
	for i := range 100 {
		user, e := fmt.Sprint(request, "-", i, strings.Repeat("x", 30_000)), kmsg.NewAlterClientQuotasRequestEntry()
		e.Entity = []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &user}}
		e.Ops = []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1000}}
		req.Entries = append(req.Entries, e)
	}
	return req
}

// The log of the metadata begins at the oldest snapshot that metadata.max.retention.ms keeps.
func TestMetadataRetention(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		data := t.TempDir()
		startBroker(t, "log.dirs="+data, "metadata.log.segment.ms=50", "metadata.log.max.snapshot.interval.ms=50", "metadata.max.retention.ms=0").awaitMetadataRetention(data)
	})
}

// awaitMetadataRetention changes the metadata until the first segment of the metadata log is deleted.
func (b *broker) awaitMetadataRetention(data string) {
	b.T.Helper()
	b.changeMetadata("the deletion of the first segment", func(time.Duration) bool {
		_, err := os.Stat(filepath.Join(data, "__cluster_metadata-0", "00000000000000000000.log"))
		return err != nil
	})
}

// changeMetadata changes the metadata again and again until the function returns true. The argument of the
// function is the duration of the last change.
func (b *broker) changeMetadata(until string, done func(took time.Duration) bool) {
	b.T.Helper()
	for i, end := 0, time.Now().Add(30*time.Second); time.Now().Before(end); i++ {
		began := time.Now()
		if err := b.alter("", "log.retention.ms", fmt.Sprint(1_000_000_000+i)); err != nil {
			b.T.Fatal(err)
		}
		if done(time.Since(began)) {
			return
		}
	}
	b.T.Fatal("the metadata log does not show " + until)
}

// startVoter starts a controller that is voter 2. Voter 1 is at the given address.
func startVoter(t *testing.T, leader string, properties ...string) *broker {
	t.Helper()
	file := rig.Configuration(t, append(properties, "process.roles=controller", "node.id=2", "listeners=CONTROLLER://127.0.0.1:0",
		"controller.quorum.voters=1@"+leader+",2@127.0.0.1:1")...)
	rig.Launch(t, "format", "-c", file, "-t", node.ClusterID).AwaitExit(0)
	p := rig.Launch(t, "server", file)
	p.AwaitOutput("Kafka Server started")
	return &broker{&rig.Broker{Program: p, Address: rig.BoundControllers.FindStringSubmatch(p.Stdout.String())[1]}}
}

// A voter waits for controller.quorum.election.backoff.max.ms before it campaigns, if the leader has resigned
// and named other successors. Here the test is the leader. Before that, the leader is silent for longer than the
// default of controller.quorum.fetch.timeout.ms. Another voter knows no leader. It would campaign after at most two
// seconds if controller.quorum.election.timeout.ms had its default.
func TestTimesOfElections(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		leader := newRelay(t).Addr().String() // it never answers
		idle := startVoter(t, leader, "controller.quorum.election.timeout.ms=600000")
		b := startVoter(t, leader, "controller.quorum.election.backoff.max.ms=1500", "controller.quorum.fetch.timeout.ms=600000",
			"controller.quorum.election.timeout.ms=600000")
		id, topic, c := node.ClusterID, "__cluster_metadata", b.client("raft-client-1")

		begin := kmsg.NewPtrBeginQuorumEpochRequest()
		begin.ClusterID = &id
		begin.Topics = []kmsg.BeginQuorumEpochRequestTopic{{Topic: topic, Partitions: []kmsg.BeginQuorumEpochRequestTopicPartition{{LeaderID: 1, LeaderEpoch: 5}}}}
		if _, err := c.Do(t.Context(), begin); err != nil {
			t.Fatal(err)
		}
		b.AwaitLine("Follower in epoch 5")
		time.Sleep(2100 * time.Millisecond) // longer than the defaults of both timeouts
		end := kmsg.NewPtrEndQuorumEpochRequest()
		end.ClusterID = &id
		end.Topics = []kmsg.EndQuorumEpochRequestTopic{{Topic: topic, Partitions: []kmsg.EndQuorumEpochRequestTopicPartition{{LeaderID: 1, LeaderEpoch: 5}}}}
		resigned := time.Now()
		if _, err := c.Do(t.Context(), end); err != nil {
			t.Fatal(err)
		}
		b.AwaitLine("Prospective in epoch 5")
		if pause := time.Since(resigned); pause < 1490*time.Millisecond {
			t.Errorf("the voter campaigns after %v", pause)
		}
		idle.Send(syscall.SIGTERM)
		if all := idle.AwaitExit(0); strings.Contains(all, "Prospective in") {
			t.Errorf("a voter campaigns too early:\n%s", all)
		}
	})
}

// The controller repeats its search for partitions without a leader. Only the log shows this, because
// the controller also searches directly after each change that may permit an election.
func TestElectionIntervalHasAnEffect(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "unclean.leader.election.interval.ms=10")
		ask[*kmsg.IncrementalAlterConfigsResponse](b, loggerChange(kmsg.IncrementalAlterConfigOpSet, "root", "DEBUG"))
		b.AwaitOutput("elect-leaders")
	})
}
