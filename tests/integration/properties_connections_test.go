package integration

import (
	"context"
	"encoding/binary"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/api"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// A node accepts at most max.connection.creation.rate connections per second. Only directly after the
// start of the node, this limit is higher: the node accepts at once the connections of a whole quota
// window, here 40.
func TestConnectionCreationRate(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "listener.name.plaintext.max.connection.creation.rate=20", "quota.window.num=2", "quota.window.size.seconds=2")
		begin := time.Now()
		for range 60 { // the first 40 are accepted without delay
			if _, ok := b.Connects(); !ok {
				t.Fatal("a connection above the rate is refused")
			}
		}
		if took := time.Since(begin); took < 900*time.Millisecond {
			t.Errorf("60 connections are open after %v", took)
		}
	})
}

// The limits for connections change while the node runs.
func TestConnectionLimitsChange(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t)
		if err := b.alter("", "max.connections.per.ip", "1"); err != nil {
			t.Fatal(err)
		}
		for ok := true; ok; { // repeat, because the limit applies only when the broker has received the new metadata
			_, ok = b.Connects()
		}
		if err := b.alter("", "max.connections.per.ip", "1000"); err != nil {
			t.Fatal(err)
		}
		for ok := false; !ok; {
			_, ok = b.Connects()
		}
	})
}

// beginRequest opens a connection, and sends only the first 1000 bytes of a request.
func beginRequest(address string, size uint32) (net.Conn, error) {
	c, err := loopback.Dial(address)
	if err != nil {
		return nil, err
	}
	_, err = c.Write(append(binary.BigEndian.AppendUint32(nil, size), make([]byte, 1000)...))
	return c, err
}

// queued.max.request.bytes limits the memory for the requests of all connections together. A request waits
// while another one, which has not arrived completely, holds most of this memory.
func TestMemoryForRequestsIsLimited(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "socket.request.max.bytes=1000000", "queued.max.request.bytes=1000000")
		if err := b.Create("t", 1, 1); err != nil {
			t.Fatal(err)
		}
		isAnswered := func(within time.Duration) bool {
			ctx, cancel := context.WithTimeout(t.Context(), within)
			defer cancel()
			_, err := b.client("x").Do(ctx, produceRequest(t, 500_000))
			return err == nil
		}
		c, err := beginRequest(b.Address, 900_000)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for end := time.Now().Add(30 * time.Second); isAnswered(500 * time.Millisecond); { // repeat, because the broker may not have read the other request yet
			if time.Now().After(end) {
				t.Fatal("no request has to wait")
			}
		}
		c.Close()
		if !isAnswered(30 * time.Second) {
			t.Error("a request waits although there is enough memory")
		}
	})
}

// If the slow connections are too many, or need too much memory, the broker closes some of them.
func TestSlowConnectionsAreClosed(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for _, property := range []string{"gregor.slow.connections.max=2", "gregor.slow.connections.max.bytes=1000"} {
			b := startBroker(t, property, "gregor.slow.connections.after.ms=1", "connections.max.idle.ms=2000") // the broker checks its connections four times in this period
			ctx, stop := context.WithCancel(t.Context())
			go func() {
				for ctx.Err() == nil { // repeat, because on a busy machine the connections may be closed as idle
					if c, err := beginRequest(b.Address, 10_000); err == nil {
						defer c.Close()
					}
					time.Sleep(50 * time.Millisecond)
				}
			}()
			b.AwaitLine("too many connections are slow to send a request")
			stop()
		}
	})
}

// Clients have used up the limit of the address that they share with the follower.
func TestFollowersDoNotCountForTheLimitOfAnAddress(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const partitions = 24
		settings := map[string]string{"num.replica.fetchers": "8", "min.insync.replicas": "2"}
		c := startFar(t, nearTrip, rig.Options{Nodes: 2, Controllers: 1, Properties: settings})
		_, err := c.Admin.AlterBrokerConfigs(c.Ctx, []kadm.AlterConfig{{Name: "max.connections.per.ip", Value: new("6")}}, 1)
		c.Must(err)
		c.CreateTopic("t", nil, slices.Repeat([][]int32{{1, 2}}, partitions)...)
		for p := range int32(partitions) {
			c.write(p, 1, 10, 0)
		}
		described, err := c.Admin.DescribeBrokerConfigs(c.Ctx, 1)
		c.Must(err)
		all := described[0].Configs
		listeners := all[slices.IndexFunc(all, func(k kadm.Config) bool { return k.Key == "listeners" })].MaybeValue()
		_, forBrokers, _ := strings.Cut(listeners, "INTERNAL://")
		answers := func(req kmsg.Request) bool {
			nc, err := c.Dial(c.Ctx, forBrokers)
			c.Must(err)
			t.Cleanup(func() { nc.Close() })
			_, err = conn.NewExchange(nc, api.FetcherClientID(2)).Do(c.Ctx, req)
			return err == nil
		}
		for clients := 1; answers(&kmsg.MetadataRequest{Version: 4}); clients++ {
			if clients > 6 {
				t.Fatal("the client id of a fetcher escapes the limit")
			}
		}
		for _, version := range []int16{12, 15} {
			claim := kmsg.NewPtrFetchRequest()
			claim.Version, claim.ReplicaID, claim.ReplicaState.ID = version, 2, 2
			if answers(claim) {
				t.Errorf("a Fetch v%d without the broker's epoch escapes the limit", version)
			}
		}
		c.Stop(2)
		c.Restart(2)
		oldDataCluster{c}.awaitInSync("t", 2)
	})
}
