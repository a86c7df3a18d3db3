package integration

import (
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

// The deletion of a topic that nobody has used logs no error. Its partitions have no logs yet.
func TestUnusedTopicIsDeleted(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t)
		if err := b.Create("t", 2, 1); err != nil {
			t.Fatal(err)
		}
		req, name := kmsg.NewPtrDeleteTopicsRequest(), "t"
		req.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}
		if err := kerr.ErrorForCode(ask[*kmsg.DeleteTopicsResponse](b, req).Topics[0].ErrorCode); err != nil {
			t.Fatal(err)
		}
		b.Send(syscall.SIGTERM)
		if all := b.AwaitExit(0); strings.Contains(all, "Cannot delete the log") {
			t.Error(all)
		}
	})
}
