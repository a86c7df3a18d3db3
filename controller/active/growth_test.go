package active

import (
	"fmt"
	"math"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/tests/rig/racetest"
)

// busyController is an active controller with the brokers 1 and 2 and an authorizer. It commits each batch at once.
type busyController struct {
	*stage
	epoch int64 // of broker 1
}

func newBusyController(t *testing.T) *busyController {
	b := &busyController{stage: newStage(t)}
	rules, _ := authz.New("", false)
	b.quorum, b.o.SnapshotBytes = b, math.MaxInt64
	b.o.Node.Config, _ = configs.Resolve(map[string]string{"node.id": "9", "process.roles": "broker,controller", "log.dirs": "/d",
		"controller.listener.names": "C", "listeners": "C://h:1", "delegation.token.secret.key": "s"})
	b.publish = func(p publication) {
		if p.delta != nil {
			rules = rules.Apply(p.delta.ACLs())
		}
		for _, reply := range p.replies {
			reply()
		}
	}
	if err := b.leaderChanged(ids.LeaderAndEpoch{Leader: 1, Epoch: 1}, b.now); err != nil {
		t.Fatal(err)
	}
	b.o.Node.ID = 9
	for _, id := range []int32{2, 1} {
		req := &kmsg.BrokerRegistrationRequest{Version: 4, BrokerID: id, ClusterID: "c", LogDirs: [][16]byte{{byte(id)}}}
		for _, f := range image.SupportedFeatures() {
			req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Feature, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
		}
		b.epoch = run(b, decide.RegisterBroker, req).(*kmsg.BrokerRegistrationResponse).BrokerEpoch
		run(b, heartbeat, &kmsg.BrokerHeartbeatRequest{BrokerID: id, BrokerEpoch: b.epoch, CurrentMetadataOffset: math.MaxInt64})
	}
	return b
}

func (b *busyController) Append(epoch ids.LeaderEpoch, recs [][]byte, _ int64) (ids.Offset, error) {
	first := b.EndOffset()
	b.stage.log = append(b.stage.log, raftio.CommittedBatch{BaseOffset: first, LastOffset: first + ids.Offset(len(recs)) - 1, Epoch: epoch})
	return b.EndOffset() - 1, nil
}

// run executes a request, which must change the metadata.
func run[R kmsg.Request](b *busyController, f func(*decide.Env, R) (decide.Decision, error), req R) (resp kmsg.Response) {
	before := b.EndOffset()
	b.request(func(e *decide.Env) (decide.Decision, error) { return f(e, req) }, func(r kmsg.Response, _ error) { resp = r }, b.now)
	if err := b.commit(b.stage.log[b.sent:], b.now); err != nil || b.EndOffset() == before {
		b.t.Fatalf("%T has changed nothing: %+v, %v", req, resp, err)
	}
	b.stage.log, b.sent = append(b.stage.log[:0], b.stage.log[len(b.stage.log)-1]), 1
	b.tick(b.now)
	return resp
}

// addACL creates an entry. It also creates and deletes a second one.
func (b *busyController) addACL(name, user string) {
	a := kmsg.CreateACLsRequestCreation{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: user, Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow}
	second := a
	second.Operation = kmsg.ACLOperationWrite
	run(b, decide.CreateACLs, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{a, second}})
	run(b, decide.DeleteACLs, &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{ResourceType: a.ResourceType, ResourceName: &name,
		ResourcePatternType: a.ResourcePatternType, Principal: &user, Operation: second.Operation, PermissionType: a.PermissionType}}})
}

// addTopic creates a topic, configures it, and moves it to another broker. It deletes every second topic.
func (b *busyController) addTopic(name string) {
	run(b, decide.CreateTopics, &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1}}}}}})
	run(b, decide.IncrementalAlterConfigs, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic,
		ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "min.insync.replicas", Value: kmsg.StringPtr("1")}}}}})
	run(b, decide.AlterPartitionReassignments, &kmsg.AlterPartitionAssignmentsRequest{AllowReplicationFactorChange: true, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: name,
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{2}}}}}})
	t := b.pending.Topics.ByName(name)
	p := t.Partitions[0]
	run(b, decide.AlterPartition, &kmsg.AlterPartitionRequest{Version: 2, BrokerID: 1, BrokerEpoch: b.epoch, Topics: []kmsg.AlterPartitionRequestTopic{{TopicID: t.ID,
		Partitions: []kmsg.AlterPartitionRequestTopicPartition{{LeaderEpoch: int32(p.LeaderEpoch), PartitionEpoch: p.PartitionEpoch, NewISR: []int32{1, 2}}}}}})
	if name[len(name)-1]%2 == 0 {
		run(b, decide.DeleteTopics, &kmsg.DeleteTopicsRequest{Version: 6, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}})
	}
}

// growing are requests that leave more metadata behind. Each call gets another name.
var growing = map[string]func(b *busyController, name string){
	"ACLs of one user":  func(b *busyController, name string) { b.addACL(name, "User:u") },
	"ACLs of one topic": func(b *busyController, name string) { b.addACL("t", "User:"+name) },
	"topics":            (*busyController).addTopic,
	"quotas": func(b *busyController, name string) {
		run(b, func(e *decide.Env, r *kmsg.AlterClientQuotasRequest) (decide.Decision, error) {
			return decide.AlterClientQuotas(e, r, nil)
		},
			&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &name}},
				Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1}}}}})
	},
	"SCRAM users": func(b *busyController, name string) {
		run(b, decide.AlterUserSCRAMCredentials, &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{
			Name: name, Mechanism: image.ScramSHA256, Iterations: 4096, Salt: []byte{1}, SaltedPassword: make([]byte, 32)}}})
	},
	"tokens": func(b *busyController, name string) {
		who := principal.Principal{Type: principal.User, Name: name}
		token := run(b, decide.CreateDelegationToken(who), &kmsg.CreateDelegationTokenRequest{}).(*kmsg.CreateDelegationTokenResponse)
		run(b, decide.RenewDelegationToken(who), &kmsg.RenewDelegationTokenRequest{HMAC: token.HMAC})
	},
	"producer ids": func(b *busyController, _ string) {
		run(b, decide.AllocateProducerIDs, &kmsg.AllocateProducerIDsRequest{BrokerID: 1, BrokerEpoch: b.epoch})
	},
}

// TestRequestsCostTheSameAfterMany compares each kind of request after 200 and after 8,000 of them. Trees get
// deeper, so the cost may grow a little. Of many short rounds the cheapest counts, because other processes
// only add time.
func TestRequestsCostTheSameAfterMany(t *testing.T) {
	racetest.Skip(t, "it counts allocations")
	const rounds, perRound, allowed = 50, 2, 4
	for kind, request := range growing {
		b, count := newBusyController(t), 0
		costAt := func(n int) (bytes uint64, took time.Duration) {
			next := func() { count++; request(b, fmt.Sprint("n", count)) }
			for count < n {
				next()
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			took = time.Hour
			for range rounds {
				began := time.Now()
				for range perRound {
					next()
				}
				took = min(took, time.Since(began)/perRound)
			}
			runtime.ReadMemStats(&after)
			return (after.TotalAlloc - before.TotalAlloc) / (rounds * perRound), took
		}
		fewBytes, fewTime := costAt(200)
		manyBytes, manyTime := costAt(8000)
		t.Logf("%-18s %6d bytes and %8v, then %6d bytes and %8v", kind, fewBytes, fewTime, manyBytes, manyTime)
		if manyBytes > allowed*fewBytes || fewTime > 0 && manyTime > 2*allowed*fewTime {
			t.Errorf("%s cost more because many exist", kind)
		}
	}
}

func heartbeat(e *decide.Env, req *kmsg.BrokerHeartbeatRequest) (decide.Decision, error) {
	return decide.BrokerHeartbeat(e, req)
}
