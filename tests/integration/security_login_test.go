package integration

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// In a cluster, each broker logs in to the controller and to the other brokers. The authorizer knows
// clients and nodes by the names with which they log in.
func TestNodesLogIn(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		access := rig.WithLogins(map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:node;User:admin"})
		ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller", Format: rig.LoginUsers}, access)
		var nodes []*node.Server
		for id := 1; id <= 2; id++ {
			nodes = append(nodes, rig.StartAt(t, node.Place{ID: id, Roles: "broker", Controller: ctrl}, access))
		}
		ctx := rig.Context(t)
		if _, err := kadm.NewClient(rig.ClusterClient(t, nodes, kgo.SASL(rig.Scram256("bob", "bob-secret")))).CreateTopic(ctx, 1, 2, nil, "secured"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("bob may create topics: %v", err)
		}
		cl := rig.ClusterClient(t, nodes, kgo.SASL(rig.Scram512("admin", "scram-secret")), kgo.DefaultProduceTopic("secured"))
		if _, err := kadm.NewClient(cl).CreateTopic(ctx, 1, 2, map[string]*string{"min.insync.replicas": kadm.StringPtr("2")}, "secured"); err != nil {
			t.Fatal(err)
		}
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	})
}

// Controllers log in to each other with SCRAM. This must work even before a controller has received
// the users from the leader.
func TestControllersLogInWithScram(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const controller = "listener.name.controller."
		nodes := rig.StartThree(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{
			"sasl.mechanism.controller.protocol": "SCRAM-SHA-512", controller + "sasl.enabled.mechanisms": "SCRAM-SHA-512",
			controller + "scram-sha-512.sasl.jaas.config": rig.ScramModule + `username="admin" password="scram-secret";`}))
		cl := rig.Client(t, nodes[0], kgo.SASL(rig.Scram512("admin", "scram-secret")))
		if err := rig.TopicCreated(kadm.NewClient(cl).CreateTopic(rig.Context(t), 1, 3, nil, "t")); err != nil {
			t.Fatal(err)
		}
	})
}

// A changed sasl.jaas.config applies to later logins. A value that cannot be used is refused.
func TestPasswordsChangeAtRunTime(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartAt(t, node.Place{ID: 1, Format: rig.LoginUsers}, rig.WithLogins(nil))
		adm := kadm.NewClient(rig.Client(t, srv, kgo.SASL(rig.Scram256("bob", "bob-secret"))))
		alter := func(value string) error {
			change := []kadm.AlterConfig{{Name: "listener.name.plaintext.plain.sasl.jaas.config", Value: &value}}
			resp, err := adm.AlterBrokerConfigs(rig.Context(t), change, 1)
			if err != nil {
				t.Fatal(err)
			}
			return resp[0].Err
		}
		carol := plain.Auth{User: "carol", Pass: "carol-secret"}.AsMechanism()
		if err := rig.Ping(t, srv, carol); err == nil {
			t.Fatal("carol can log in at the start")
		}
		if err := alter(rig.PlainModule + `user_carol="carol-secret";`); err != nil {
			t.Fatal(err)
		}
		if err := rig.Ping(t, srv, carol); err != nil {
			t.Error(err)
		}
		if err := rig.Ping(t, srv, plain.Auth{User: "alice", Pass: "alice-secret"}.AsMechanism()); err == nil {
			t.Error("alice can still log in")
		}
		if err := alter("example.Module required;"); !errors.Is(err, kerr.InvalidRequest) {
			t.Errorf("another module: %v", err)
		}
	})
}
