package api

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A topic without a name can stop the heartbeats of Java's consumer.
func TestJavaGetsNoUnknownTopicIDs(t *testing.T) {
	w := newAdminWorld(t, threeBrokers()...)
	for software, want := range map[string]int{javaClient: 0, "librdkafka": 1} {
		c, err := conn.Dial(t.Context(), w.dial, "c")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		hello := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: software, ClientSoftwareVersion: "4.4.0"}
		if _, err := c.Do(t.Context(), hello); err != nil {
			t.Fatal(err)
		}
		byID := &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{TopicID: [16]byte{0xde, 0xad}}}}
		resp, err := c.Do(t.Context(), byID)
		if err != nil {
			t.Fatal(err)
		}
		if got := resp.(*kmsg.MetadataResponse).Topics; len(got) != want {
			t.Errorf("%s gets %+v, want %d topics", software, got, want)
		}
	}
}
