package integration

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// TestAuthorizer: a changed ACL entry applies as soon as the client has the response to the change. It
// also applies after a restart.
func TestAuthorizer(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartAt(t, node.Place{ID: 1}, map[string]string{"allow.everyone.if.no.acl.found": "true",
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"})
		ctx, adm := rig.Context(t), rig.AdminOf(t, srv)
		if _, err := adm.CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
			t.Fatal(err)
		}
		produce := func() error {
			client := rig.ClusterClient(t, []*node.Server{srv}, kgo.DefaultProduceTopic("t"), kgo.DisableIdempotentWrite())
			defer client.Close()
			return client.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr()
		}
		fetch := func() error {
			client := rig.ClusterClient(t, []*node.Server{srv}, kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
			defer client.Close()
			return client.PollFetches(ctx).Err()
		}
		denied := func(err error) bool { return errors.Is(err, kerr.TopicAuthorizationFailed) }
		if err := errors.Join(produce(), fetch()); err != nil {
			t.Fatalf("without entries: %v", err)
		}
		read := kadm.NewACLs().Topics("t").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:ANONYMOUS").AllowHosts("127.0.0.1")
		if results, err := adm.CreateACLs(ctx, read); err != nil || results[0].Err != nil {
			t.Fatal(err, results)
		}
		for n := range 2 {
			if err := produce(); !denied(err) {
				t.Errorf("produce with READ: %v", err)
			}
			if err := fetch(); err != nil {
				t.Errorf("fetch with READ: %v", err)
			}
			if n > 0 {
				break
			}
			if _, err := srv.Term(time.Minute); err != nil {
				t.Fatal(err)
			}
			if err := srv.Start(); err != nil {
				t.Fatal(err)
			}
		}
		write := kadm.NewACLs().Topics("t").Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:ANONYMOUS").AllowHosts()
		if results, err := adm.CreateACLs(ctx, write); err != nil || results[0].Err != nil {
			t.Fatal(err, results)
		}
		if results, err := adm.DeleteACLs(ctx, read); err != nil || len(results[0].Deleted) != 1 {
			t.Fatal(err, results)
		}
		if err := produce(); err != nil {
			t.Errorf("produce with WRITE: %v", err)
		}
		if err := fetch(); !denied(err) {
			t.Errorf("fetch with WRITE: %v", err)
		}
	})
}

// TestUsersSeeOnlyTheirTopics: a request for all topics returns those that the user may describe. It follows a change of
// topics or entries at once, although the broker caches the responses, and considers the address of the client.
func TestUsersSeeOnlyTheirTopics(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:node"}))
		ctx := rig.Context(t)
		root, alice, bob := rig.Client(t, srv, kgo.SASL(rig.Scram512("admin", "scram-secret"))), rig.Client(t, srv, kgo.SASL(plain.Auth{User: "alice", Pass: "alice-secret"}.AsMechanism())),
			rig.Client(t, srv, kgo.SASL(rig.Scram256("bob", "bob-secret")))
		admin := kadm.NewClient(root)
		create := func(topics ...string) {
			t.Helper()
			if _, err := admin.CreateTopics(ctx, 1, 1, nil, topics...); err != nil {
				t.Fatal(err)
			}
		}
		allow := func(user, topic, host string) {
			t.Helper()
			entry := kadm.NewACLs().Topics(topic).Operations(kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternPrefixed).Allow("User:" + user).AllowHosts(host)
			if _, err := admin.CreateACLs(ctx, entry); err != nil {
				t.Fatal(err)
			}
		}
		sees := func(who string, cl *kgo.Client, want ...string) {
			t.Helper()
			for range 2 {
				all := kmsg.NewPtrMetadataRequest() // kadm would cache the response
				all.Topics = nil
				resp, err := all.RequestWith(ctx, cl)
				if err != nil {
					t.Fatal(err)
				}
				var got []string
				for _, topic := range resp.Topics {
					got = append(got, *topic.Topic)
				}
				if slices.Sort(got); !slices.Equal(got, want) {
					t.Errorf("%s sees %v, want %v", who, got, want)
				}
			}
		}
		create("a1", "b1")
		allow("alice", "a", "*")
		allow("bob", "b", "*")
		sees("alice", alice, "a1")
		sees("bob", bob, "b1")
		sees("admin", root, "a1", "b1")
		create("a2")
		sees("alice", alice, "a1", "a2")
		allow("alice", "b", "10.0.0.1")
		sees("alice", alice, "a1", "a2")
		allow("alice", "b", "127.0.0.1")
		sees("alice", alice, "a1", "a2", "b1")
		sees("bob", bob, "b1")

		group := kadm.NewACLs().Groups("g").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:bob").AllowHosts("*")
		if _, err := admin.CreateACLs(ctx, group); err != nil {
			t.Fatal(err)
		}
		topics, err := admin.ListTopics(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if got := matchedTopics(t, bob, "g", ".*"); len(got) != 1 || got[0] != topics["b1"].ID {
			t.Errorf("bob's regular expression .* matches the topics %v, want only b1", got)
		}
	})
}

// matchedTopics joins a group with a regular expression, and returns the topics of the first assignment.
func matchedTopics(t *testing.T, cl *kgo.Client, group, regex string) (out []kadm.TopicID) {
	t.Helper()
	ctx := rig.Context(t)
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.RebalanceTimeoutMillis, r.SubscribedTopicRegex = group, "m", 20_000, &regex
	r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for {
		resp, err := r.RequestWith(ctx, cl)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil && !kerr.IsRetriable(err) || ctx.Err() != nil {
			t.Fatal(err)
		}
		if err == nil && resp.Assignment != nil && len(resp.Assignment.Topics) > 0 {
			for _, topic := range resp.Assignment.Topics {
				out = append(out, topic.TopicID)
			}
			return out
		}
		if err == nil {
			r.MemberEpoch, r.RebalanceTimeoutMillis, r.SubscribedTopicRegex, r.Topics = resp.MemberEpoch, -1, nil, nil
		}
		time.Sleep(10 * time.Millisecond) // the expression is matched in the background
	}
}

// TestChangesNeedPermissions: a user without permissions cannot delete a topic, even if other elements of the
// request are invalid. The broker does not validate a configuration for this user.
func TestChangesNeedPermissions(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartAt(t, node.Place{ID: 1, Format: rig.LoginUsers}, rig.WithLogins(map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:node"}))
		ctx := rig.Context(t)
		admin, bob := kadm.NewClient(rig.Client(t, srv, kgo.SASL(rig.Scram512("admin", "scram-secret")))), rig.Client(t, srv, kgo.SASL(rig.Scram256("bob", "bob-secret")))
		if _, err := admin.CreateTopic(ctx, 1, 1, nil, "x"); err != nil {
			t.Fatal(err)
		}
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: kmsg.StringPtr("x")}, {Topic: kmsg.StringPtr("x"), TopicID: [16]byte{1}}}
		resp, err := req.RequestWith(ctx, bob)
		if err != nil {
			t.Fatal(err)
		}
		codes := map[[16]byte]int16{}
		for _, topic := range resp.Topics {
			codes[topic.TopicID] = topic.ErrorCode
		}
		if want := map[[16]byte]int16{{}: kerr.TopicAuthorizationFailed.Code, {1}: kerr.InvalidRequest.Code}; !maps.Equal(codes, want) {
			t.Errorf("got the error codes %v, want %v", codes, want)
		}
		if topics, err := admin.ListTopics(ctx, "x"); err != nil || topics["x"].Err != nil {
			t.Errorf("after the request of a user without permissions: %v %v", err, topics["x"].Err)
		}
		invalid := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "log.cleaner.threads", Value: kmsg.StringPtr("x")}}
		for name, alter := range map[string]func(context.Context, []kadm.AlterConfig, ...int32) (kadm.AlterConfigsResponses, error){
			"IncrementalAlterConfigs": kadm.NewClient(bob).AlterBrokerConfigs, "AlterConfigs": kadm.NewClient(bob).AlterBrokerConfigsState} {
			if got, err := alter(ctx, invalid, 1); err != nil || !errors.Is(got[0].Err, kerr.ClusterAuthorizationFailed) {
				t.Errorf("%s: %v %v", name, got, err)
			}
		}
	})
}
