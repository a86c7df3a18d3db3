package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig"
)

// The check of retention may be the first to notice that somebody has removed a segment's file. The disk is healthy.
func TestRetentionFindsARemovedSegment(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartNode(t, map[string]string{"log.retention.check.interval.ms": "2000", "log.initial.task.delay.ms": "2000"})
		ctx, cl, now := rig.Context(t), rig.Client(t, srv), time.Now().UnixMilli()
		rig.Must(t, rig.TopicCreated(kadm.NewClient(cl).CreateTopic(ctx, 1, 1, map[string]*string{"internal.segment.bytes": new("200")}, "t")))
		rig.ProduceAt(ctx, t, cl, "t", now, now, now)
		rig.Restart(t, srv) // the files are not open now
		rig.ProduceAt(ctx, t, cl, "t", now)
		rig.Must(t, os.Remove(filepath.Join(srv.LogDir(), "t-0", "00000000000000000000.log")))
		rig.AwaitLine(t, srv, "retention: .*was removed or shortened")
		if strings.Contains(srv.Output(), "Log directory failed") {
			t.Fatal("one missing file has failed the directory")
		}
		rig.ProduceAt(ctx, t, cl, "t", now)
	})
}
