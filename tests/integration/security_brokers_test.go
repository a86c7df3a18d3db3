package integration

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregorbroker/gregor/broker/api"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// The brokers are no super users, and an ACL for somebody else takes their permissions on the topic away. They still count the
// lag of a queue, and read for a repair.
func TestBrokersNeedNoPermissionOnTopics(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		access := rig.WithLogins(map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:node;User:bob",
			"allow.everyone.if.no.acl.found": "true",
		})
		controller := rig.StartAt(t, node.Place{ID: 100, Roles: "controller", Format: rig.LoginUsers}, access)
		var nodes []*node.Server
		for id := 1; id <= 2; id++ {
			nodes = append(nodes, rig.StartAt(t, node.Place{ID: id, Roles: "broker", Controller: controller}, access))
		}
		ctx, cl := rig.Context(t), rig.ClusterClient(t, nodes, kgo.SASL(rig.Scram256("bob", "bob-secret")))
		admin := kadm.NewClient(cl)
		_, err := admin.CreateACLs(ctx, kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral).Topics("jobs").Allow("User:other").AllowHosts("*").Operations(kadm.OpRead))
		rig.Must(t, err)
		rig.Must(t, rig.TopicCreated(admin.CreateTopic(ctx, 2, 1, nil, "jobs")))
		create := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: "jobs", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: 0}, {Partition: 1}}}}}
		describe := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}}
		rig.Await(t, func() error {
			if _, err := create.RequestWith(ctx, cl); err != nil {
				return err
			}
			resp, err := describe.RequestWith(ctx, cl)
			if err != nil || len(resp.Groups[0].Topics) != 1 || len(resp.Groups[0].Topics[0].Partitions) != 2 {
				return fmt.Errorf("%+v, %v", resp, err)
			}
			for _, p := range resp.Groups[0].Topics[0].Partitions {
				if p.ErrorCode != 0 || p.Lag != 0 {
					return fmt.Errorf("%+v", p)
				}
			}
			return nil
		})

		_, err = admin.CreateACLs(ctx, kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral).Clusters().Allow("User:admin").AllowHosts("*").Operations(kadm.OpClusterAction))
		rig.Must(t, err)
		topics, err := admin.ListTopics(ctx, "jobs")
		rig.Must(t, err)
		fetch := kmsg.NewPtrFetchRequest()
		fetch.Topics = []kmsg.FetchRequestTopic{{TopicID: topics["jobs"].ID, Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
		brokers, stranger := rig.Scram512("admin", "scram-secret"), plain.Auth{User: "alice", Pass: "alice-secret"}.AsMechanism()
		for _, x := range []struct {
			user     sasl.Mechanism
			clientID string
			want     error
		}{{brokers, api.FetcherClientID(1), nil}, {brokers, "tool", kerr.TopicAuthorizationFailed}, {stranger, api.FetcherClientID(1), kerr.TopicAuthorizationFailed}} {
			leader := rig.ClusterClient(t, nodes, kgo.SASL(x.user), kgo.ClientID(x.clientID)).Broker(int(topics["jobs"].Partitions[0].Leader))
			rig.Await(t, func() error {
				resp, err := fetch.RequestWith(ctx, leader)
				if err != nil || kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode) != x.want {
					return fmt.Errorf("a fetch of %s with %s: %+v, %v", x.clientID, x.user.Name(), resp, err)
				}
				return nil
			})
		}
	})
}

// Most of the fetchers connect above the limit, and must log in before they can show that they are followers.
func TestFollowersLogInAboveTheLimitOfAnAddress(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		access := rig.WithLogins(map[string]string{"num.replica.fetchers": "8", "max.connections.per.ip": "6"})
		controller := rig.StartAt(t, node.Place{ID: 100, Roles: "controller", Format: rig.LoginUsers}, rig.WithLogins(map[string]string{}))
		var nodes []*node.Server
		for id := 1; id <= 2; id++ {
			nodes = append(nodes, rig.StartAt(t, node.Place{ID: id, Roles: "broker", Controller: controller}, access))
		}
		ctx := rig.Context(t)
		cl := rig.ClusterClient(t, nodes, kgo.SASL(rig.Scram256("bob", "bob-secret")), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		const partitions = 48
		rig.Must(t, rig.TopicCreated(kadm.NewClient(cl).CreateTopic(ctx, partitions, 2, map[string]*string{"min.insync.replicas": new("2")}, "t")))
		for p := range int32(partitions) {
			rig.Must(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Partition: p}).FirstErr())
		}
	})
}
