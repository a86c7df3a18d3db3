package integration

import (
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tests/rig/slow"
)

var decisionsMetric = regexp.MustCompile(`\ngregor_authorizer_decisions_total\{.*\} (.*)`)

// TestDecisionsOfTheAuthorizer: a request costs at most one decision for each topic, not one for each
// partition. The client may describe one of 10,000 topics.
func TestDecisionsOfTheAuthorizer(t *testing.T) {
	slow.Test(t, "it creates thousands of topics")
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{"gregor.http.listener": "127.0.0.1:0",
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:node"}))
		ctx, adm := rig.Context(t), kadm.NewClient(rig.Client(t, srv, kgo.SASL(rig.Scram512("admin", "scram-secret"))))
		const topics, partitions = 10_000, 2
		for first := 0; first < topics; first += topics / 4 { // a request may create fewer than 10,000 partitions
			var names []string
			for i := range topics / 4 {
				names = append(names, fmt.Sprintf("topic-%05d", first+i))
			}
			created, err := adm.CreateTopics(ctx, partitions, 1, nil, names...)
			if err := errors.Join(err, created.Error()); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := adm.CreateACLs(ctx, kadm.NewACLs().Topics("topic-05000").Operations(kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:bob").AllowHosts()); err != nil {
			t.Fatal(err)
		}
		bob := rig.OpenSession(t, srv.Addr())
		if _, err := bob.LogIn(sasl.ScramSHA256, sasl.NewScramClient(sasl.ScramSHA256, "bob", "bob-secret", false, rand.Reader)); err != nil {
			t.Fatal(err)
		}
		adm.Close() // its requests would be counted too
		decisions := func() (n int) {
			for _, m := range decisionsMetric.FindAllStringSubmatch(rig.Metrics(t, srv), -1) {
				value, err := strconv.ParseFloat(m[1], 64)
				if err != nil {
					t.Fatal(err)
				}
				n += int(value)
			}
			return n
		}
		name := "topic-05000"
		all, one := kmsg.NewPtrMetadataRequest(), kmsg.NewPtrMetadataRequest()
		all.Version, one.Version = 9, 9
		one.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
		offsets := kmsg.NewPtrListOffsetsRequest()
		offsets.Version = 7
		offsets.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: name, Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 1000)}}
		for i := range offsets.Topics[0].Partitions {
			offsets.Topics[0].Partitions[i].Partition = int32(i)
		}
		before := decisions()
		for _, c := range []struct {
			what string
			req  kmsg.Request
			most int
		}{{"all topics", all, topics}, {"one topic", one, 1}, {"1,000 partitions of a topic", offsets, 1}} {
			resp, err := bob.Do(ctx, c.req)
			if err != nil {
				t.Fatal(err)
			}
			after := decisions()
			if n := after - before; n > c.most {
				t.Errorf("%s: %d decisions, want at most %d", c.what, n, c.most)
			}
			before = after
			if m, ok := resp.(*kmsg.MetadataResponse); ok && (len(m.Topics) != 1 || !strings.HasSuffix(*m.Topics[0].Topic, name) || len(m.Topics[0].Partitions) != partitions) {
				t.Errorf("%s: %d topics in the response", c.what, len(m.Topics))
			}
		}
	})
}
