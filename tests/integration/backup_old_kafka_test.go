package integration

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/tests/rig"
)

// oldBrokerConn makes a broker announce only the requests and versions of an old Kafka. Clients send ApiVersions while no
// other request is open, and write each request with one call. No fetch returns a batch with the text hiddenValue.
type oldBrokerConn struct {
	net.Conn
	versions *kversion.Versions
	asked    atomic.Pointer[kmsg.ApiVersionsRequest]
	fetched  atomic.Pointer[kmsg.FetchRequest]
	changed  bytes.Buffer
	// beforeFetch may be nil.
	beforeFetch func()
}

func (c *oldBrokerConn) Write(request []byte) (int, error) {
	if h, _, err := frame.ParseHeader(request[4:]); err == nil && h.Key == apikey.ApiVersions {
		c.asked.Store(&kmsg.ApiVersionsRequest{Version: h.Version})
	} else if err == nil && h.Key == apikey.Fetch {
		c.fetched.Store(&kmsg.FetchRequest{Version: h.Version})
		if c.beforeFetch != nil {
			c.beforeFetch()
		}
	}
	return c.Conn.Write(request)
}

func (c *oldBrokerConn) Read(p []byte) (int, error) {
	if req := c.asked.Swap(nil); req != nil {
		if err := c.readVersions(req); err != nil {
			return 0, err
		}
	}
	if req := c.fetched.Swap(nil); req != nil {
		if err := c.readFetch(req); err != nil {
			return 0, err
		}
	}
	if c.changed.Len() > 0 {
		return c.changed.Read(p)
	}
	return c.Conn.Read(p)
}

func (c *oldBrokerConn) readResponse(req kmsg.Request) (_ kmsg.Response, correlation int32, _ error) {
	var size int32
	if err := binary.Read(c.Conn, binary.BigEndian, &size); err != nil {
		return nil, 0, err
	}
	raw := make([]byte, size)
	if _, err := io.ReadFull(c.Conn, raw); err != nil {
		return nil, 0, err
	}
	decoded, err := frame.DecodeResponse(req, raw)
	return decoded, int32(binary.BigEndian.Uint32(raw)), err
}

const hiddenValue = "hidden"

func (c *oldBrokerConn) readFetch(req *kmsg.FetchRequest) error {
	resp, correlation, err := c.readResponse(req)
	if err != nil {
		return err
	}
	for _, t := range resp.(*kmsg.FetchResponse).Topics {
		for i, p := range t.Partitions {
			shown := []byte{}
			for v, rest, err := batch.Next(p.RecordBatches); err == nil; v, rest, err = batch.Next(rest) {
				if !bytes.Contains(v, []byte(hiddenValue)) {
					shown = append(shown, v...)
				}
			}
			t.Partitions[i].RecordBatches = shown
		}
	}
	c.changed.Write(frame.AppendResponse(nil, apikey.Fetch, req.Version, correlation, resp))
	return nil
}

func (c *oldBrokerConn) readVersions(req *kmsg.ApiVersionsRequest) error {
	decoded, correlation, err := c.readResponse(req)
	if err != nil {
		return err
	}
	resp := decoded.(*kmsg.ApiVersionsResponse)
	if highest, _ := c.versions.LookupMaxKeyVersion(req.Key()); req.Version > highest {
		resp = frame.UnsupportedApiVersions()
	}
	resp.ApiKeys = slices.DeleteFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return !c.versions.HasKey(k.ApiKey) })
	for i, k := range resp.ApiKeys {
		resp.ApiKeys[i].MaxVersion, _ = c.versions.LookupMaxKeyVersion(k.ApiKey)
	}
	c.changed.Write(frame.AppendResponse(nil, apikey.ApiVersions, resp.Version, correlation, resp))
	return nil
}

// as lets the commands see an old Kafka during f.
func (c *backedUp) as(versions *kversion.Versions, f func()) {
	c.versions = versions
	defer func() { c.versions = nil }()
	f()
}

func (c *backedUp) createAgain(replicas ...[]int32) {
	_, err := c.Admin.DeleteTopic(c.Ctx, "t")
	c.Must(err)
	c.CreateTopic("t", nil, replicas...)
}

// The comparison of the last saved batch misses a recreated topic that was compacted at that offset. When an upgrade of
// Kafka gives a topic an id, the backup treats it as another topic.
func TestBackupOfTopicsWithoutIDs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 2}, {Name: "other", Partitions: 1}}})
		save := func(want string) { c.as(kversion.V2_1_0(), func() { c.run("backup --execute", 0, want) }) }
		c.write(c.Client, "a")
		c.Must(c.Admin.CommitAllOffsets(c.Ctx, "g", offsetInT(1)))
		save(`\nother +1 +0 .*\nt +2 +1 `)
		c.write(c.Client, "b")
		save(`\nt +2 +1 `)
		_, err := c.Admin.DeleteGroup(c.Ctx, "g")
		c.Must(err)
		c.as(kversion.V2_1_0(), func() { c.run("restore --offsets-only --execute", 0, `restored`) })
		c.wantCommitted("g", 1)

		c.createAgain([]int32{1}, []int32{1})
		c.write(c.NewClient(), "c d e")
		c.as(kversion.V2_1_0(), func() { c.run("restore --offsets-only", 1, `deleted or lost some records`) })
		save(`t-0 is copied from its start`)
		c.createAgain([]int32{1})
		c.write(c.NewClient(), "f")
		save(`t is another topic than in the last run`)
		c.run("backup --execute", 0, `t is another topic than in the last run`) // an upgrade has given it an id

		for run, want := range map[string]string{"1": "0 0:a 1", "2": "0 0:a 1:b 2", "3": "0 0:c 1:d 2:e 3", "4": "0 0:f 1"} {
			c.run("restore t --execute --run "+run+" --as r"+run, 0, `restored`)
			c.want("r"+run, want)
		}
	})
}

// A leader that is asked by name reports neither a new topic nor a log that has lost its end.
func TestBackupByNameNeverJoinsTwoLogsInOneRun(t *testing.T) {
	for name, change := range map[string]struct {
		begin, end func(*backedUp)
		want       string
	}{
		"a power cut": {func(c *backedUp) { c.PowerOff(1) }, func(c *backedUp) { c.Restart(1) }, "0 0:a 1:x 2:y 3:z 4"},
		"a new topic": {
			func(c *backedUp) { c.run("topic delete t", 0, ``) },
			func(c *backedUp) {
				c.CreateTopic("t", nil, []int32{1})
				c.Restart(1) // for the same leader epoch
			}, "0 0:x 1:y 2:z 3"},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startBackedUp(t, t.TempDir(), withTopicT())
				c.write(c.Client, "a")
				c.Restart(1)
				c.write(c.Client, "lost")
				c.begin("x", "open")
				var isPaused atomic.Bool
				running, resumed, ended := *c, make(chan struct{}), make(chan string)
				running.versions = kversion.V2_1_0()
				running.beforeWrite = func() {
					if isPaused.Load() {
						<-resumed
					}
				}
				go func() {
					out, _ := running.try(c.Ctx, "backup --execute")
					ended <- out
				}()
				time.Sleep(2 * time.Second) // it waits for the transaction
				change.begin(c)
				time.Sleep(time.Second)
				isPaused.Store(true)
				change.end(c)
				c.write(c.NewClient(), "x y z")
				close(resumed)
				t.Log(<-ended)
				c.run("restore t --as u --execute", 0, `restored`)
				c.want("u", change.want)
			})
		})
	}
}

// The run stands still between two fetches, as during a slow upload. So it sees no error, and the same leader epoch.
//
// Kafka before 3.1 fetches by name, and does not report a topic that was created again. Each fetch therefore begins
// with the last copied batch, which doubles the traffic for batches of 1 MB. If two batches exceed 2 MiB, they need two
// fetches, and a replacement between those is not noticed.
func TestBackupByNameNoticesATopicThatIsReplacedBetweenTwoFetches(t *testing.T) {
	for name, isWaiting := range map[string]bool{"with records left": false, "at an open transaction": true} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startBackedUp(t, t.TempDir(), withTopicT("max.message.bytes", "2000000"))
				c.write(c.Client, "a")
				pausedFetch := int32(2)
				if isWaiting {
					c.begin("x", "open")
					pausedFetch = 4
				} else {
					c.writeLarge(4)
				}
				var fetches atomic.Int32
				running, paused, resumed, ended := *c, make(chan struct{}), make(chan struct{}), make(chan string)
				running.versions = kversion.V2_1_0()
				running.beforeFetch = func() {
					if fetches.Add(1) == pausedFetch {
						close(paused)
						<-resumed
					}
				}
				go func() {
					out, _ := running.try(c.Ctx, "backup --execute")
					ended <- out
				}()
				<-paused
				c.createAgain([]int32{1})
				c.write(c.NewClient(), "u v w x y z")
				close(resumed)
				t.Log(<-ended)
				c.run("restore t --as u --execute", 0, `restored`)
				if got, want := c.content("u"), c.content("t"); got != want {
					t.Errorf("the backup has %.40q, want %q", got, want)
				}
			})
		})
	}
}

// writeLarge writes batches of which a fetch of the backup gets only one.
func (c *backedUp) writeLarge(batches int) {
	cl := c.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(2_000_000))
	for range batches {
		c.write(cl, strings.Repeat("L", 1_200_000))
	}
}

func TestBackupByNameCopiesBatchesThatFillAFetch(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT("max.message.bytes", "2000000"))
		c.writeLarge(4)
		c.as(kversion.V2_1_0(), func() { c.run("backup --execute", 0, `\nt +1 +4 `) })
		c.begin("x", "open")
		c.as(kversion.V2_1_0(), func() { c.run("backup --execute", 1, `a transaction is still open`) })
	})
}
