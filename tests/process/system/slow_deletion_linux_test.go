package system

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig"
)

// The deletion of a topic reads the cleaner's checkpoint. That file is a pipe here, so the deletion does not end until the
// test opens it.
func TestMetadataGoesOnDuringADeletion(t *testing.T) {
	t.Parallel()
	srv := rig.StartNode(t, nil)
	ctx, cl := rig.Context(t), rig.Client(t, srv)
	adm, pipe := kadm.NewClient(cl), filepath.Join(srv.LogDir(), "cleaner-offset-checkpoint")
	use := func(topic string) {
		t.Helper()
		if err := rig.TopicCreated(adm.CreateTopic(ctx, 1, 1, nil, topic)); err != nil {
			t.Fatal(err)
		}
		rig.ProduceAt(ctx, t, cl, topic, time.Now().UnixMilli())
	}
	use("deleted")
	if err := syscall.Mkfifo(pipe, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := adm.DeleteTopic(ctx, "deleted"); err != nil {
		t.Fatal(err)
	}
	use("created")
	rig.Until(t, "the deletion still waits for the pipe", func() bool {
		f, err := os.OpenFile(pipe, os.O_WRONLY|syscall.O_NONBLOCK, 0) // fails without a reader
		return err == nil && f.Close() == nil
	})
}
