package integration

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig"
)

// In a new cluster the offsets topic does not exist before the first commit. The client that sends
// this commit must only get errors that it can retry.
func TestFirstCommitEver(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for range 5 {
			srv := rig.StartNode(t, nil)
			ctx := rig.Context(t)
			adm := kadm.NewClient(rig.Client(t, srv))
			if _, err := adm.CreateTopic(ctx, 1, 1, nil, "first"); err != nil {
				t.Fatal(err)
			}
			os := kadm.Offsets{}
			os.AddOffset("first", 0, 0, -1)
			if err := adm.CommitAllOffsets(ctx, "first", os); err != nil {
				t.Errorf("first commit: %v", err)
			}
			srv.Close()
		}
	})
}

// The topic id distinguishes a topic from an earlier topic with the same name. A controller must not
// use an old id again after a restart.
func TestRestartMakesNewIDs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartNode(t, nil)
		ctx := rig.Context(t)
		adm := kadm.NewClient(rig.Client(t, srv))
		seen := map[kadm.TopicID]string{}
		for i := range 4 {
			name := fmt.Sprint("topic-", i)
			r, err := adm.CreateTopic(ctx, 1, 1, nil, name)
			if err != nil {
				t.Fatalf("%s, after %d restarts: %v", name, i, err)
			}
			if before, dup := seen[r.ID]; dup {
				t.Fatalf("%s has the id of %s", name, before)
			}
			seen[r.ID] = name
			if _, err := srv.Term(time.Minute); err != nil {
				t.Fatal(err)
			}
			if err := srv.Start(); err != nil {
				t.Fatal(err)
			}
		}
	})
}
