package promises

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/gregorbroker/gregor/node"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// copied is today's node on a copy of recorded folders.
type copied struct {
	recording
	t                                   *testing.T
	dir                                 string
	plain, logins, controller, registry string // addresses; they differ from those in the metadata log
	// now begins shortly after the recording, so that no record, producer, offset or transaction has
	// expired, whatever the calendar says.
	now func() time.Time
}

func TestStoredDataOpensWhole(t *testing.T) {
	t.Parallel()
	for _, name := range recordings(t) {
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			n := newCopy(t, name)
			n.checkFolder(strings.HasSuffix(name, "-stopped"))
			if n.Audit != "" {
				n.checkAuditLog()
			}
			c, stop := n.start()
			same(t, "the release that wrote the directory", n.Answers, c.describe(n.Clients, n.logins))
			n.resume(c)
			resumed := c.describe(n.Clients, n.logins)
			kept := slices.DeleteFunc(withPrefix(resumed, "record "), func(line string) bool { return strings.Contains(line, `value="resumed`) })
			same(t, "the records before the new ones", withPrefix(n.Answers, "record "), kept)
			stop()
			n.checkFolder(true)
			n.checkAuditLogContinues()
			c, _ = n.start()
			same(t, "the node before its restart", resumed, c.describe(n.Clients, n.logins))
		})
	}
}

// Each of these changes the data in its own way, and so gets its own copy.
func TestStoredDataIsUsable(t *testing.T) {
	t.Parallel()
	for _, name := range recordings(t) {
		if readRecording(t, name).Clients.Safeguards == nil {
			continue
		}
		for part, test := range map[string]func(*copied){
			"restore":          (*copied).testRestore,
			"backup continues": (*copied).testBackupContinues,
			"schemas":          (*copied).testSchemas,
			"scheduled jobs":   (*copied).testScheduledJobs,
			"holds":            (*copied).testHolds,
			"undelete":         (*copied).testUndelete,
		} {
			t.Run(filepath.Base(name)+"/"+part, func(t *testing.T) {
				t.Parallel()
				test(newCopy(t, name))
			})
		}
	}
}

func same(t *testing.T, with string, want, got []string) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("the answers (+) differ from those of %s (-):\n%s", with, diff)
	}
}

func readRecording(t *testing.T, name string) (r recording) {
	text, err := os.ReadFile(name + ".json")
	check(t, err, json.Unmarshal(text, &r))
	return r
}

func newCopy(t *testing.T, name string) *copied {
	return newNode(t, readRecording(t, name), unpack(t, name))
}

func newNode(t *testing.T, r recording, dir string) *copied {
	free := freeAddresses(t, 4)
	n := &copied{recording: r, t: t, dir: dir, plain: free[0], logins: free[1], controller: free[2], registry: free[3]}
	check(t, os.MkdirAll(filepath.Join(dir, "audit"), 0o700))
	program(t) // the clock must not run during the build
	n.setClock(time.Minute)
	return n
}

// setClock lets the clock of the next start run from a time after the recording.
func (n *copied) setClock(after time.Duration) {
	began := time.Now()
	n.now = func() time.Time { return n.Clients.Written.Add(after + time.Since(began)) }
}

func (n *copied) properties() map[string]string {
	p := singleNodeProperties(n.plain, n.logins, n.controller, filepath.Join(n.dir, "audit", "audit.log"))
	maps.Copy(p, map[string]string{"process.roles": "broker,controller", "node.id": "1", "log.dirs": filepath.Join(n.dir, "data"),
		"controller.listener.names": "CONTROLLER", "controller.quorum.bootstrap.servers": n.controller})
	if n.Clients.Later != nil {
		maps.Copy(p, laterProperties(n.dir))
	}
	if n.Clients.Safeguards != nil {
		maps.Copy(p, registryProperties(n.registry))
	}
	return p
}

// start starts the node. It must log no error, and must stop cleanly.
func (n *copied) start() (c *client, stop func()) {
	cfg, err := config.Load(n.properties())
	check(n.t, err)
	core, logged := observer.New(zapcore.ErrorLevel)
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	running, err := node.Start(ctx, node.Options{Config: cfg, Now: n.now, Log: node.NewLog(core, zapcore.ErrorLevel), Dial: n.dial})
	check(n.t, err)
	stop = func() {
		check(n.t, running.Stop())
		for _, line := range logged.TakeAll() {
			n.t.Errorf("the node logs an error: %s %v", line.Message, line.ContextMap())
		}
	}
	n.t.Cleanup(stop)
	c = connect(n.t, n.plain)
	c.registry = n.registry
	return c, stop
}

// dial refuses the recorded addresses, because another program may have their ports now.
func (n *copied) dial(ctx context.Context, address string) (net.Conn, error) {
	if address != n.plain && address != n.logins && address != n.controller {
		return nil, fmt.Errorf("%s is not an address of this test", address)
	}
	return conn.TCP(ctx, address)
}

// checkFolder runs gregor check. After a clean stop there must also be nothing to repair.
func (n *copied) checkFolder(stopped bool) {
	if out := run(n.t, "check", filepath.Join(n.dir, "data")); stopped && !strings.HasPrefix(out, "nothing is wrong") {
		n.t.Errorf("gregor check: %s", out)
	}
}

func (n *copied) checkAuditLog() {
	want, _, _ := strings.Cut(n.Audit, "\n") // the number of entries, and the last hash
	if got := verifyAudit(n.t, n.dir); !strings.HasPrefix(got, want) {
		n.t.Errorf("gregor audit verify prints %q instead of %q", got, want)
	}
}

func (n *copied) checkAuditLogContinues() {
	var before, after int
	_, _ = fmt.Sscan(n.Audit, &before) // a release without an audit log has no entries
	out := verifyAudit(n.t, n.dir)
	if _, err := fmt.Sscan(out, &after); err != nil || after <= before || !strings.Contains(out, "begins with entry 1,") {
		n.t.Errorf("the audit log had %d entries, and now gregor audit verify prints %q", before, out)
	}
}

// resume lets the clients of the recording go on, and checks what the answers of describe cannot show.
func (n *copied) resume(c *client) {
	k := n.Clients
	c.produce(&kgo.Record{Topic: "segments", Value: []byte("resumed"), Timestamp: n.now()})
	n.expect("the new record of segments", values(c.read("segments", 0, 20, 0)), "[resumed]")
	c.createTopic("resumed", 1)
	n.expect("the offset of a duplicate", c.send(k.Idempotent, "idempotent", 2, k.Written, "sequence 2"), "2")
	n.expect("the offset of an older duplicate", c.send(k.Idempotent, "idempotent", 0, k.Written, "sequence 0"), "0")
	n.expect("the offset of the next sequence number", c.send(k.Idempotent, "idempotent", 3, n.now(), "resumed"), "3")
	fresh := c.newProducer(nil)
	if i := slices.IndexFunc(n.Answers, func(line string) bool { return strings.Contains(line, fmt.Sprintf(" producer=%d/", fresh.ID)) }); i >= 0 {
		n.t.Errorf("a new producer gets the id of an old one: %s", n.Answers[i])
	}
	c.classicHeartbeat(k.Classic)
	c.commit(k.Classic, "segments", 10)
	c.consumerHeartbeat(&k.Consumer, "segments")
	c.commit(k.Consumer, "segments", 11)
	n.expect("the committed offsets", []int64{c.committed("classic"), c.committed("consumer")}, "[10 11]")
	if k.Open != nil {
		n.resumeTransactions(c, *k.Open, *k.Committed)
	}
	if k.Share != nil {
		c.shareHeartbeat(k.Share, "queue")
		// Offset 2 was released. The locks of 5 to 7 are not stored, and neither are their first deliveries.
		n.expect("the delivery counts of the share group", c.acquire(*k.Share, "queue"), "map[2:2 5:1 6:1 7:1]")
		c.acknowledge(*k.Share, "queue", 5, accept, accept, accept)
	}
	if k.Later != nil {
		n.resumeLaterKinds(c, *k.Later)
	}
	n.logIn(c, k.Token)
}

func (n *copied) resumeTransactions(c *client, open, committed producer) {
	c.send(open, "transactions", 1, n.now(), "resumed open")
	c.endTransaction(&open, true)
	c.send(committed, "transactions", 0, n.now(), "resumed next")
	c.endTransaction(&committed, true)
	n.expect("the committed records", values(c.read("transactions", 0, 0, 1)), "[committed open resumed open resumed next]")
	n.expect("the offset that the open transaction has committed", c.committed("transactional"), "8")
}

func (n *copied) logIn(c *client, t *token) {
	bob := connect(n.t, n.logins, kgo.SASL(scram.Auth{User: "bob", Pass: password}.AsSha512Mechanism()))
	alice := connect(n.t, n.logins, asAlice())
	check(n.t, alice.kgo.Ping(c.ctx), bob.kgo.Ping(c.ctx))
	if t == nil {
		return
	}
	withToken := connect(n.t, n.logins, kgo.SASL(scram.Auth{User: t.ID, Pass: base64.StdEncoding.EncodeToString(t.HMAC), IsToken: true}.AsSha256Mechanism()))
	for _, user := range []*client{alice, withToken} {
		topics, err := user.adm.ListTopics(c.ctx)
		check(n.t, err)
		n.expect("the topics that the ACLs show to alice", topics.Names(), "[segments]")
	}
	_, err := bob.adm.RenewDelegationToken(c.ctx, t.HMAC, time.Hour)
	check(n.t, err)
	if _, err := bob.adm.DeleteTopic(c.ctx, "segments"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		n.t.Errorf("bob deletes a topic without an ACL: %v", err)
	}
}

func (n *copied) expect(what string, got any, want string) {
	n.t.Helper()
	if fmt.Sprint(got) != want {
		n.t.Errorf("%s: %v instead of %s", what, got, want)
	}
}

func values(records []*kgo.Record) (all []string) {
	for _, r := range records {
		all = append(all, string(r.Value))
	}
	return all
}

// committed returns the offset of a group in segments-0.
func (c *client) committed(group string) int64 {
	offsets, err := c.adm.FetchOffsets(c.ctx, group)
	check(c.t, err, offsets.Error())
	return offsets["segments"][0].At
}
