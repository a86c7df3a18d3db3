package integration

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/careless"
	"github.com/gregorbroker/gregor/tools/cli"
)

func TestDoctorNotesApplicationsThatAreRefused(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{
			Properties: map[string]string{"allow.everyone.if.no.acl.found": "true"},
			ACLs:       []rig.ACL{{User: "ANONYMOUS", Operation: "Describe", Resource: "Topic", Name: "denied"}},
			Topics: []rig.Topic{{Name: "healthy"}, {Name: "denied"},
				{Name: "large", Configs: map[string]string{"max.message.bytes": "100"}},
				{Name: "keyless", Configs: map[string]string{"cleanup.policy": "compact"}}}})
		for _, name := range []string{"healthy", "denied", "large", "keyless", "typo", "once"} {
			cl := c.NewClient(kgo.ClientID(name), kgo.UnknownTopicRetries(0))
			startCareless(c, "driver", func(ctx context.Context, _ *careless.Application, step int64) error {
				record := &kgo.Record{Topic: name, Value: make([]byte, 200)}
				if name == "once" {
					record.Topic = map[bool]string{true: "large", false: "healthy"}[step == 10]
				}
				cl.ProduceSync(ctx, record)
				return nil
			}, 2*time.Second)
		}
		time.Sleep(3 * usage.Period)
		awaitDoctorText(c, `Note: .*client id denied.*Produce requests for the topic denied with TOPIC_AUTHORIZATION_FAILED.*gregor acl allow`)
		awaitDoctorText(c, `Note: .*client id large.*MESSAGE_TOO_LARGE 30 times per minute.*it writes to large.*max.message.bytes`)
		awaitDoctorText(c, `Note: .*client id keyless.*INVALID_RECORD.*it writes to keyless`)
		awaitDoctorText(c, `Note: .*client id typo.*UNKNOWN_TOPIC_OR_PARTITION`)
		if out, err := c.CommandAt(1, cli.DoctorCommand()); err != nil || strings.Count(out, "Note: ") != 4 {
			t.Errorf("want four notes and no finding, got %v:\n%s", err, out)
		}
	})
}

func TestDoctorBlamesTheACLThatStopsAGroup(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Properties: map[string]string{"allow.everyone.if.no.acl.found": "true"},
			ACLs: []rig.ACL{{User: "ANONYMOUS", Operation: "Describe", Resource: "Topic", Name: "other"}}})
		tryCommit := func(g *pacedGroup, ctx context.Context) error {
			_ = g.commit(ctx)
			return nil
		}
		startPacedGroup(c, "bill", healthyUntil(10, (*pacedGroup).write, tryCommit),
			kgo.RetryBackoffFn(func(int) time.Duration { return time.Second }))
		time.Sleep(12 * groupStep)
		_, err := c.CommandAt(1, cli.ACLCommand(), "allow", "User:ANONYMOUS", "describe", "--group", "bill")
		c.Must(err)
		time.Sleep(3 * usage.Period)
		out := awaitDoctorText(c, `acl allow.*\nNote: group bill: it makes no progress.*GROUP_AUTHORIZATION_FAILED \(user ANONYMOUS\). As above`)
		if strings.Contains(out, "group reset") {
			t.Error("doctor advises to skip a good record")
		}
	})
}

func TestDoctorNamesRefusedConnectionsWhileTheyLast(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Properties: map[string]string{"gregor.http.listener": "127.0.0.1:0"}})
		greet := func(text string) {
			for range 10 {
				nc, err := c.Dial(c.Ctx, c.Addr(1))
				c.Must(err)
				fmt.Fprint(nc, text)
				_, _ = io.ReadAll(nc)
				nc.Close()
			}
		}
		greet("GET /healthz HTTP/1.1\r\n\r\n")
		awaitDoctorText(c, `Note: clients at 127.0.0.1: .*other-protocol, 10 times.*\nNothing is wrong`)
		greet("\x16\x03\x01\x02\x00")
		awaitDoctorText(c, `(?s)tls-unexpected, 10 times on listener \w+ of broker 1.*The cluster works, but read the notes`)
		if page, err := c.Metrics(1); !strings.Contains(page, `gregor_refusals_total{reason="tls-unexpected"} 10`) {
			t.Error("the metric is missing", err)
		}
		time.Sleep(30 * time.Second)
		awaitDoctorText(c, `^Nothing is wrong`)
	})
}
