package sharemembers

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// For the same member and the same times, gregor writes the same records as Apache Kafka, byte for
// byte and in the same order.
func TestRecordsHaveKafkasBytes(t *testing.T) {
	recorded, err := os.ReadFile("testdata/kafka-records.txt")
	if err != nil {
		t.Fatal(err)
	}
	_, want, _ := strings.Cut(strings.TrimSpace(string(recorded)), "\n")
	id, err := hex.DecodeString("ec47bebb8ddf4568a83e43f253fcf67c")
	if err != nil {
		t.Fatal(err)
	}
	const joined, assigned = 0x01a28a542950, 0x01a28a542e72 // times in ms
	ctx := modern.DecisionContext{Now: joined, Image: &testImage{topics: map[string]modern.Topic{"t1": {Name: "t1", ID: ids.TopicID(id), Partitions: 3}}}}
	gs := New(testConfig())
	var got []string
	write := func(d Decision) Decision {
		for _, r := range d.Records {
			got = append(got, hex.EncodeToString(r.Key)+" "+hex.EncodeToString(r.Value))
			replay(t, gs, r, false, ctx.Now)
		}
		return d
	}
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	req.GroupID, req.MemberID, req.SubscribedTopicNames = "sg2", "ebqNPtB5Sl2CIUNqsP0hPQ", []string{"t1"}
	member := &HeartbeatRequest{Req: req, ClientID: "consumer-sg2-1", Host: "/127.0.0.1"}
	reply, d, _ := gs.Heartbeat(member, ctx)
	write(d)
	write(gs.StatesInitialized(d.Initialize, make([]bool, 3), ctx))
	ctx.Now = assigned
	write(gs.Expire(ctx))
	req.MemberEpoch, req.SubscribedTopicNames = reply.Epoch, nil
	_, d, _ = gs.Heartbeat(member, ctx)
	write(d)
	if have := strings.Join(got, "\n"); have != want {
		t.Fatalf("Kafka wrote\n%s\nand this coordinator\n%s", want, have)
	}
}
