package library

import (
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor"
	"github.com/gregorbroker/gregor/tests/rig"
)

func TestOptionsMayExceedOneRequest(t *testing.T) {
	t.Parallel()
	o := gregor.ClusterOptions{InMemory: true, Properties: map[string]string{"num.partitions": "101"}, Logger: slog.New(slog.DiscardHandler)}
	for i := range 100 {
		o.Topics = append(o.Topics, gregor.Topic{Name: strconv.Itoa(i)})
	}
	for i := range 10_001 {
		o.ACLs = append(o.ACLs, gregor.ACL{User: "*", Operation: "Describe", Resource: "Topic", Name: strconv.Itoa(i)})
	}
	admin := kadm.NewClient(connect(t, start(t, o).Addrs()))
	topics, err := admin.ListTopics(within(t, patience))
	must(t, err)
	if len(topics) != 100 || len(topics["99"].Partitions) != 101 {
		t.Errorf("got %d topics, and %d partitions in the last", len(topics), len(topics["99"].Partitions))
	}
	if _, err := admin.ListTopics(within(t, patience), "10000"); err != nil {
		t.Errorf("the topic of the last ACL: %v", err)
	}
	if _, err := admin.ListTopics(within(t, patience), "10001"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a topic without an ACL: %v", err)
	}
}

func TestAFolderWithoutItsMetadataIsRefusedAtOnce(t *testing.T) {
	t.Parallel()
	o := gregor.ClusterOptions{Nodes: 3, Dir: t.TempDir()}
	must(t, start(t, o).Close())
	must(t, os.RemoveAll(filepath.Join(o.Dir, "node-1")))
	c := start(t, o) // two of three are a majority
	must(t, c.WaitInSync(within(t, patience)))
	must(t, c.Close())
	must(t, os.RemoveAll(filepath.Join(o.Dir, "node-2")))
	must(t, os.RemoveAll(filepath.Join(o.Dir, "node-3", "metadata", "__cluster_metadata-0")))
	_, err := gregor.StartCluster(t.Context(), o)
	wantError(t, err, "node-2", "node-3", "no majority", "restore")

	single := gregor.Options{Properties: map[string]string{"log.dirs": t.TempDir()}}
	n, err := gregor.Start(t.Context(), single)
	must(t, err)
	must(t, n.Close())
	must(t, os.RemoveAll(filepath.Join(single.Properties["log.dirs"], "__cluster_metadata-0")))
	_, err = gregor.Start(within(t, patience), single)
	wantError(t, err, "lost its metadata log", "restore")
}

func TestLeaderIsNeverANodeThatIsDown(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{Nodes: 3, InMemory: true, Topics: orders, Properties: quickTimeouts})
	first := leader(t, c)
	must(t, c.Kill(first))
	second, err := c.Leader("orders", 0)
	if must(t, err); second == first {
		t.Fatalf("the leader is still node %d", first)
	}
	must(t, c.Kill(second))
	if third, err := c.Leader("orders", 0); third == first || third == second {
		t.Errorf("without a quorum, got the leader %d and the error %v", third, err)
	}
}

func TestAdvanceClockExpiresDelegationTokens(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{InMemory: true, Users: []gregor.User{{Name: "alice", Password: "secret"}},
		Properties: map[string]string{"delegation.token.secret.key": "key", "delegation.token.expiry.time.ms": "3600000"}})
	owner := connect(t, c.Addrs(), kgo.SASL(scram.Auth{User: "alice", Pass: "secret"}.AsSha256Mechanism()))
	req := kmsg.NewPtrCreateDelegationTokenRequest()
	req.MaxLifetimeMillis = -1
	token, err := req.RequestWith(within(t, patience), owner)
	must(t, err)
	must(t, kerr.ErrorForCode(token.ErrorCode))
	auth := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
	logIn := func() error { return answer(t, c.Addr(1), patience, kgo.SASL(auth.AsSha256Mechanism())) }
	must(t, c.AdvanceClock(30*time.Minute))
	rig.Await(t, logIn)
	must(t, c.AdvanceClock(31*time.Minute))
	if err := logIn(); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a login with the expired token: %v", err)
	}
}

// The test is not parallel, because it measures the heap of the process.
func TestCloseFreesTheDataInMemory(t *testing.T) {
	heap := func() int64 {
		runtime.GC()
		runtime.GC() // empties the pools
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	const batches, size = 64, 512 << 10
	before := heap()
	c := start(t, gregor.ClusterOptions{InMemory: true, Topics: orders})
	cl := connect(t, c.Addrs(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range batches {
		must(t, cl.ProduceSync(within(t, patience), kgo.SliceRecord(make([]byte, size))).FirstErr())
	}
	cl.Close()
	must(t, c.Close())
	rig.Await(t, func() error { // the runtime keeps stopped timers and their functions for a while
		if kept := heap() - before; kept > batches*size/2 {
			return fmt.Errorf("the closed cluster keeps %d bytes", kept)
		}
		return nil
	})
	if err := c.Err(1); !errors.Is(err, gregor.ErrStopped) {
		t.Errorf("Err after Close: %v", err)
	}
}
