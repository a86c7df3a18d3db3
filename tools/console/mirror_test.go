package console_test

import (
	"context"
	"io"
	"net/http"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/cli"
)

// runMirror runs a subcommand of gregor mirror until it ends, or until ctx ends.
func runMirror(ctx context.Context, args ...string) error {
	cmd := cli.MirrorCommand()
	cmd.SetArgs(args)
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	return cmd.ExecuteContext(ctx)
}

func TestCopyOfAMirror(t *testing.T) {
	t.Parallel()
	source, cl := startRecordsCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "orders"}}}, "")
	destination, _ := startRecordsCluster(t, gregortest.ClusterOptions{}, "")
	records := numberedRecords(5, 1)
	records[4].Key = []byte("last")
	writeRecords(t, cl, "orders", records...)
	waitUntil(t, "the commit", func() bool {
		return kadm.NewClient(cl).CommitAllOffsets(t.Context(), "billing", kadm.Offsets{"orders": {0: {Topic: "orders", At: 3, LeaderEpoch: -1}}}) == nil
	})
	clusters := []string{"--source", source.Addr(1), "-b", destination.Addr(1)}
	ctx, cancel := context.WithCancel(t.Context())
	var mirror sync.WaitGroup
	mirror.Go(func() {
		if err := runMirror(ctx, append([]string{"run"}, clusters...)...); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
	})
	defer mirror.Wait()
	defer cancel()

	b := open(t, destination, "")
	b.await("/topics", "orders mirror", "In sync 1 1 5")
	b.await("/topics/orders", "refuses producers", "Records 5")
	b.records("/topics/orders/records").hasValues(counting(4, 0)...)
	b.searched("/topics/orders/records?q=last").hasValues("4")
	b.await(groupPath("/group", "billing"), "Lag in records 2", "orders 0 3 5 2")
	writeRecords(t, cl, "orders", kgo.StringRecord("new"))
	b.await("/topics/orders/records", "new")

	const closed = "The topic orders is closed"
	record := b.records("/topics/orders/records/0/4").has("Key last").lacks("Send again", "Delete this key")
	for _, address := range []string{"/topics/orders/produce", record.url + "/again", record.url + "/delete-key"} {
		b.get(address).is(http.StatusForbidden).has(closed, "gregor mirror promote").lacks("Preview")
	}
	b.post("/topics/orders/produce", "value", "x").is(http.StatusForbidden).has(closed)

	cancel()
	mirror.Wait()
	if err := runMirror(t.Context(), append([]string{"promote", "--execute"}, clusters...)...); err != nil {
		t.Fatal(err)
	}
	b.await("/topics/orders/produce", "Preview").submit("value", "here").confirm()
	b.await("/topics/orders", "Records 7").lacks("refuses producers")
}
