package crash

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// An attack is input that no real client sends. The broker may close the attacker's connection. But
// the process must keep running, its memory must stay within a bound, and another producer must not be
// affected.
type attack struct {
	name string
	// frames are written one after another on one connection, unchanged.
	frames [][]byte
	// If wantsAnswer is true, the broker must answer. If it is false, the broker may also close the
	// connection without an answer.
	wantsAnswer bool
}

// memoryBound limits how much the peak resident memory of the broker may grow above that of the idle broker.
//
// The bound applies to memory that is in use, not to garbage that a slow machine has not collected yet.
// Therefore the broker runs with collectAt, a soft memory limit that makes the garbage collector run
// more often. An attack that exceeds the bound is repeated, and must do so each time.
const (
	memoryBound = 64 << 20
	collectAt   = "GOMEMLIMIT=48MiB"
)

// cpuBound limits the CPU time of the broker during one attack. tests/bench/README.md has the measured times, at most
// a third of a second. The bound is far above that, because CPU time is longer on a busy machine.
// It finds handlers whose time grows with the square of the request's size.
const cpuBound = 10 * time.Second

// frugal configures gregor to run with the memory limit collectAt.
func frugal(bin string) node.Software {
	sw := node.Gregor(bin)
	server := sw.Server
	sw.Server = func(config string, overrides ...string) *exec.Cmd {
		cmd := server(config, overrides...)
		cmd.Env = append(os.Environ(), collectAt)
		return cmd
	}
	return sw
}

// logins is the configuration with which clients must log in. The controller listener needs no login.
var logins = map[string]string{
	"listener.security.protocol.map":                         "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
	"inter.broker.listener.name":                             "PLAINTEXT",
	"connection.failed.authentication.delay.ms":              "1",
	"sasl.enabled.mechanisms":                                "PLAIN,SCRAM-SHA-512",
	"sasl.mechanism.inter.broker.protocol":                   "PLAIN",
	"listener.name.plaintext.plain.sasl.jaas.config":         `org.apache.kafka.common.security.plain.PlainLoginModule required username="u" password="p" user_u="p";`,
	"listener.name.plaintext.scram-sha-512.sasl.jaas.config": `org.apache.kafka.common.security.scram.ScramLoginModule required;`,
}

// loggedIn returns the options of a client that logs in.
func loggedIn(addr string, more ...kgo.Opt) []kgo.Opt {
	return append(more, kgo.SeedBrokers(addr), kgo.SASL(plain.Auth{User: "u", Pass: "p"}.AsMechanism()))
}

// target is a listener that is attacked, before or after a login.
type target struct {
	name  string
	addr  string
	login bool
	// mustAnswer is true if this listener must answer the attacks whose field wantsAnswer is true.
	// The other listeners may close the connection without an answer.
	mustAnswer bool
	bound      int64 // see memoryBound
}

// This test covers the classes of these vulnerabilities of Kafka:
//   - CVE-2026-111115: the number of tags in a request header uses up the memory before the login.
//   - CVE-2026-83525: FetchSnapshot without topics ends the controller.
//   - CVE-2022-34917: a large request uses up the memory before the login.
func TestHostileInput(t *testing.T) {
	bin, err := node.Build()
	if err != nil {
		t.Fatal(err)
	}
	srv, err := node.Run(frugal(bin), logins)
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	prepareVictims(t, ctx, srv.Addr())
	produced, stopWitness := witness(t, ctx, srv.Addr())
	idle, all := peakMemory(t, srv.PID()), attacks()
	for _, to := range []target{
		{name: "before login", addr: srv.Addr(), bound: memoryBound / 2}, // sasl.server.max.receive.size limits the frames
		{name: "client", addr: srv.Addr(), login: true, mustAnswer: true, bound: memoryBound},
		{name: "controller", addr: srv.Controller(), bound: memoryBound},
	} {
		for _, a := range all {
			t.Run(to.name+"/"+a.name, func(t *testing.T) {
				was, worked := produced.Load(), cpuTime(t, srv.PID())
				run(t, to, a)
				took := cpuTime(t, srv.PID()) - worked
				if t.Logf("%v of CPU time", took); took > cpuBound {
					t.Errorf("the broker needed more than %v of CPU time", cpuBound)
				}
				for end := time.Now().Add(30 * time.Second); peakMemory(t, srv.PID()) > idle+to.bound; run(t, to, a) {
					if time.Now().After(end) {
						t.Fatalf("resident memory grew from %d to %d MiB each time", idle>>20, peakMemory(t, srv.PID())>>20)
					}
					forgetPeak(t, srv.PID())
				}
				if !srv.Alive() {
					t.Fatalf("the process has ended:\n%s", srv.Output())
				}
				for end := time.Now().Add(time.Minute); produced.Load() <= was; time.Sleep(time.Millisecond) {
					if time.Now().After(end) {
						t.Fatal("the producer beside it stands still")
					}
				}
			})
		}
	}
	if err := stopWitness(); err != nil {
		t.Errorf("the producer beside the attacks failed: %v", err)
	}
	if strings.Contains(srv.Output(), "panic") || strings.Contains(srv.Output(), "goroutine ") {
		t.Errorf("a panic was logged:\n%s", srv.Output())
	}
}

// prepareVictims creates the topics "victim" and "squeezed", and waits until the coordinators of the attacked groups
// are loaded. Without them, the broker would answer every attack on a group with NOT_COORDINATOR. The topic "squeezed"
// has a compression.type, so that the broker must decompress every batch.
func prepareVictims(t *testing.T, ctx context.Context, addr string) {
	t.Helper()
	cl, err := kgo.NewClient(loggedIn(addr)...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for topic, settings := range map[string]map[string]*string{"victim": nil, "squeezed": {"compression.type": kmsg.StringPtr("lz4")}} {
		if _, err := kadm.NewClient(cl).CreateTopic(ctx, 1, 1, settings, topic); err != nil {
			t.Fatal(err)
		}
	}
	for _, group := range []string{"victims", "large", "g"} {
		_, err := kadm.NewClient(cl).FetchOffsets(ctx, group)
		for kerr.IsRetriable(err) { // the topic __consumer_offsets is being created
			_, err = kadm.NewClient(cl).FetchOffsets(ctx, group)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// witness produces records and counts them until it is stopped.
func witness(t *testing.T, ctx context.Context, addr string) (*atomic.Int64, func() error) {
	t.Helper()
	cl, err := kgo.NewClient(loggedIn(addr, kgo.DefaultProduceTopic("victim"), kgo.RecordRetries(0))...)
	if err != nil {
		t.Fatal(err)
	}
	var n atomic.Int64
	run, stop := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() {
		for run.Err() == nil {
			if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte("fine")}).FirstErr(); err != nil {
				done <- err
				return
			}
			n.Add(1)
			time.Sleep(time.Millisecond) // this pause keeps the load on the broker low
		}
		done <- nil
	}()
	return &n, func() error { stop(); err := <-done; cl.Close(); return err }
}

// run writes the frames of an attack. Then it reads until the broker closes the connection.
func run(t *testing.T, to target, a attack) {
	c, err := net.Dial("tcp", to.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	if to.login {
		logIn(t, c)
	}
	go func() {
		for _, f := range a.frames {
			if _, err := c.Write(f); err != nil {
				return // the broker may close the connection during an attack
			}
		}
		if tcp, ok := c.(*net.TCPConn); ok {
			_ = tcp.CloseWrite()
		}
	}()
	n, err := io.Copy(io.Discard, c)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("neither an answer nor a closed connection in a minute, though nothing more will come")
	}
	if a.wantsAnswer && to.mustAnswer && n == 0 {
		t.Error("no answer")
	}
}

// logIn sends the requests of a login with PLAIN.
func logIn(t *testing.T, c net.Conn) {
	t.Helper()
	for _, request := range [][]byte{cat(header(17, 1, false), []byte("\x00\x05PLAIN")), cat(header(36, 0, false), []byte("\x00\x00\x00\x04\x00u\x00p"))} {
		if _, err := c.Write(sized(request)); err != nil {
			t.Fatal(err)
		}
		var size [4]byte
		if _, err := io.ReadFull(c, size[:]); err != nil {
			t.Fatal(err)
		}
		answer := make([]byte, binary.BigEndian.Uint32(size[:]))
		if _, err := io.ReadFull(c, answer); err != nil || answer[4] != 0 || answer[5] != 0 {
			t.Fatalf("login: %x, %v", answer, err)
		}
	}
}

// peakMemory returns the largest resident memory that a process has had.
func peakMemory(t *testing.T, pid int) int64 {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Skip("no /proc on this system: memory is not measured")
	}
	_, after, ok := strings.Cut(string(b), "VmHWM:")
	var kib int64
	if _, err := fmt.Sscan(after, &kib); !ok || err != nil {
		t.Fatalf("no VmHWM in /proc: %v", err)
	}
	return kib << 10
}

// forgetPeak makes the present resident memory of a process its largest.
func forgetPeak(t *testing.T, pid int) {
	t.Helper()
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0); err != nil {
		t.Skipf("memory cannot be measured again: %v", err)
	}
}

// cpuTime returns the CPU time that a process has used.
func cpuTime(t *testing.T, pid int) time.Duration {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		t.Fatal(err)
	}
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:])) // the name in parentheses may contain spaces
	var user, system int64
	if _, err := fmt.Sscan(fields[11]+" "+fields[12], &user, &system); err != nil {
		t.Fatal(err)
	}
	return time.Duration(user+system) * 10 * time.Millisecond // Linux counts in steps of 10 ms
}

func sized(b []byte) []byte { return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...) }

func size(n uint32) []byte { return binary.BigEndian.AppendUint32(nil, n) }

// header returns a request header. If the parameter `flexible` is true, the header has version 2 and
// no tags. Otherwise it has version 1.
func header(key, version int16, flexible bool) []byte {
	b := binary.BigEndian.AppendUint16(nil, uint16(key))
	b = binary.BigEndian.AppendUint16(b, uint16(version))
	b = append(b, 0, 0, 0, 1, 0xff, 0xff)
	if flexible {
		b = append(b, 0)
	}
	return b
}

func cat(parts ...[]byte) []byte { return bytes.Join(parts, nil) }

var hugeUvarint = []byte{0xff, 0xff, 0xff, 0xff, 0x0f} // 2^32-1

func attacks() []attack {
	as := append(framing(), exchanges()...)
	as = append(as, bodies()...)
	as = append(as, largeRequests()...)
	as = append(as, storms()...)
	as = append(as, batches()...)
	return append(as, batchHeaders()...)
}

func frameOf(r kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, r, 1) }

// storms returns attacks of 3,000 requests each. The requests make the broker store a fetch session, a
// producer id or a group member, or make it ask a coordinator or the controller.
func storms() []attack {
	session := kmsg.NewPtrFetchRequest()
	session.Version, session.ReplicaID, session.MaxBytes, session.MaxWaitMillis = 12, -1, 1<<20, 0
	session.Topics = []kmsg.FetchRequestTopic{{Topic: "victim", Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
	producer := kmsg.NewPtrInitProducerIDRequest()
	producer.Version, producer.ProducerID, producer.ProducerEpoch = 4, -1, -1
	member := kmsg.NewPtrJoinGroupRequest()
	member.Version, member.Group, member.ProtocolType, member.SessionTimeoutMillis, member.RebalanceTimeoutMillis = 4, "victims", "consumer", 30_000, 30_000
	member.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, 1000)}}
	heartbeat := kmsg.NewPtrHeartbeatRequest()
	heartbeat.Version, heartbeat.Group, heartbeat.MemberID = 4, "victims", "no-such-member"
	offsets := kmsg.NewPtrOffsetFetchRequest() // without a list of topics, it requests all offsets
	offsets.Version, offsets.Group = 7, "victims"
	partitions := kmsg.NewPtrCreatePartitionsRequest()
	partitions.Version, partitions.TimeoutMillis = 3, 5000
	partitions.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "victim", Count: 1_000_000}}
	storm := func(name string, r kmsg.Request) attack {
		return attack{name: "three thousand " + name, wantsAnswer: true, frames: [][]byte{bytes.Repeat(frameOf(r), 3000)}}
	}
	return []attack{
		storm("sessions", session), storm("producers", producer), storm("members", member),
		storm("heartbeats", heartbeat), storm("requests for all offsets", offsets), storm("requests for a million partitions", partitions),
	}
}

// largeRequests returns requests with a million elements or several MiB. The broker may refuse those whose
// decoding would need too much memory.
func largeRequests() []attack {
	partitions := kmsg.NewPtrFetchRequest()
	partitions.Version, partitions.ReplicaID, partitions.MaxBytes = 4, -1, 1<<31-1
	partitions.Topics = []kmsg.FetchRequestTopic{{Topic: "victim", Partitions: make([]kmsg.FetchRequestTopicPartition, 1_000_000)}}
	topicIDs := func(n int, partitions ...kmsg.FetchRequestTopicPartition) []byte {
		r := kmsg.NewPtrFetchRequest()
		r.Version, r.ReplicaID, r.SessionEpoch, r.MaxBytes = 13, -1, -1, 1<<31-1
		for i := range n {
			r.Topics = append(r.Topics, kmsg.FetchRequestTopic{TopicID: [16]byte{byte(i), byte(i >> 8), byte(i >> 16), 1}, Partitions: partitions})
		}
		return frameOf(r)
	}
	member := kmsg.NewPtrJoinGroupRequest() // in version 3, the first request adds the member to the group
	member.Version, member.Group, member.ProtocolType, member.SessionTimeoutMillis, member.RebalanceTimeoutMillis = 3, "large", "consumer", 6000, 100
	member.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, 4<<20)}}
	return []attack{
		{name: "Fetch: a million partitions", frames: [][]byte{frameOf(partitions)}},
		{name: "Fetch: a million topic ids", frames: [][]byte{topicIDs(1_000_000)}},
		{name: "Fetch: 100,000 topic ids", wantsAnswer: true, frames: [][]byte{topicIDs(100_000, kmsg.NewFetchRequestTopicPartition())}},
		{name: "JoinGroup: 4 MiB of metadata", wantsAnswer: true, frames: [][]byte{frameOf(member)}},
	}
}

// exchanges returns attacks with invalid or very many login requests.
func exchanges() []attack {
	choose := func(version int16, mechanism string) []byte {
		return sized(cat(header(17, version, false), []byte{0, byte(len(mechanism))}, []byte(mechanism)))
	}
	say := func(length uint32, message string) []byte {
		return sized(cat(header(36, 0, false), size(length), []byte(message)))
	}
	long := strings.Repeat("=2C", 150_000)
	return []attack{
		{name: "SaslAuthenticate: 2^31-1 bytes", frames: [][]byte{choose(1, "PLAIN"), say(1<<31-1, "x")}},
		{name: "SaslAuthenticate: minus one byte", frames: [][]byte{choose(1, "PLAIN"), say(1<<32-1, "x")}},
		{name: "a message of 2^31-1 bytes without a request", frames: [][]byte{choose(0, "PLAIN"), size(1<<31 - 1), []byte("x")}},
		{name: "a user of 450,000 bytes", frames: [][]byte{choose(1, "SCRAM-SHA-512"), say(uint32(len(long)+11), "n,,n="+long+",r=abc")}},
		{name: "five thousand handshakes", frames: [][]byte{bytes.Repeat(choose(1, "PLAIN"), 5000)}},
		{name: "five thousand guesses at once", frames: [][]byte{choose(1, "PLAIN"), bytes.Repeat(say(4, "\x00u\x00x"), 5000)}},
	}
}

func framing() []attack {
	big := bytes.Repeat([]byte{0xff}, 1<<20)
	tags := func(n int) []byte { // returns a request header with n tags
		b := header(18, 3, false)
		b = binary.AppendUvarint(b, uint64(n))
		for i := range n {
			b = binary.AppendUvarint(b, uint64(i))
			b = append(b, 0)
		}
		return b
	}
	return []attack{
		{name: "nothing"},
		{name: "size 0", frames: [][]byte{size(0)}},
		{name: "size 1", frames: [][]byte{size(1), {0}}},
		{name: "size minus one", frames: [][]byte{size(1<<32 - 1)}},
		{name: "size minus 2^31", frames: [][]byte{size(1 << 31)}},
		{name: "size 2^31-1", frames: [][]byte{size(1<<31 - 1), big}},
		{name: "size just above the limit", frames: [][]byte{size(100<<20 + 1), big}},
		{name: "a promise of 90 MiB and silence", frames: [][]byte{size(90 << 20), big}},
		{name: "HTTP", frames: [][]byte{[]byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n")}},
		{name: "TLS hello", frames: [][]byte{{0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3}, big[:512]}},
		{name: "header cut", frames: [][]byte{sized([]byte{0, 18, 0})}},
		{name: "client id longer than the frame", frames: [][]byte{sized([]byte{0, 18, 0, 0, 0, 0, 0, 1, 0x7f, 0xff, 'x'})}},
		{name: "client id of length minus two", frames: [][]byte{sized([]byte{0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xfe})}},
		{name: "unknown key", frames: [][]byte{sized(header(999, 0, false))}},
		{name: "negative key", frames: [][]byte{sized(header(-1, 0, false))}},
		{name: "ApiVersions of the future", frames: [][]byte{sized(header(18, 32767, true))}, wantsAnswer: true},
		{name: "ApiVersions of a negative version", frames: [][]byte{sized(header(18, -1, false))}},
		{name: "Metadata of the future", frames: [][]byte{sized(header(3, 99, false))}},
		{name: "200,000 header tags", frames: [][]byte{sized(cat(tags(200_000), []byte{2, 'a', 2, 'b', 0}))}},
		{name: "header claims 2^32-1 tags", frames: [][]byte{sized(cat(header(18, 3, false), hugeUvarint))}},
		{name: "header tag larger than the frame", frames: [][]byte{sized(cat(header(18, 3, false), []byte{1, 0}, hugeUvarint))}},
		{name: "header tags out of order and twice", frames: [][]byte{sized(cat(header(18, 3, false), []byte{3, 5, 0, 5, 0, 1, 0}, []byte{2, 'a', 2, 'b', 0}))}},
		{name: "varint of eleven bytes", frames: [][]byte{sized(cat(header(18, 3, false), bytes.Repeat([]byte{0x80}, 11)))}},
		{name: "varint of five bytes for zero", frames: [][]byte{sized(cat(header(18, 3, false), []byte{0x80, 0x80, 0x80, 0x80, 0}, []byte{2, 'a', 2, 'b', 0}))}},
		{name: "compact strings that are null and empty", frames: [][]byte{sized(cat(header(18, 3, true), []byte{0, 1, 0}))}},
		{name: "one mebibyte of zeros", frames: [][]byte{make([]byte, 1<<20)}},
		{name: "bytes after a good request", frames: [][]byte{sized(cat(header(18, 0, false), big[:100]))}},
		{name: "five thousand requests before reading", frames: [][]byte{bytes.Repeat(sized(header(18, 0, false)), 5000)}, wantsAnswer: true},
	}
}

// bodies are requests with wrong counts and lengths in each kind of field.
func bodies() []attack {
	i32 := func(n int32) []byte { return binary.BigEndian.AppendUint32(nil, uint32(n)) }
	as := []attack{
		{name: "Metadata: 2^31-1 topics", frames: [][]byte{sized(cat(header(3, 1, false), i32(1<<31-1)))}},
		{name: "Metadata: minus 7 topics", frames: [][]byte{sized(cat(header(3, 1, false), i32(-7)))}},
		{name: "Metadata: compact 2^32-1 topics", frames: [][]byte{sized(cat(header(3, 12, true), hugeUvarint))}},
		{name: "Metadata: null name where none may be", frames: [][]byte{sized(cat(header(3, 1, false), i32(1), []byte{0xff, 0xff}))}},
		{name: "Metadata: name longer than the frame", frames: [][]byte{sized(cat(header(3, 1, false), i32(1), []byte{0x7f, 0xff, 'a'}))}},
		{name: "Metadata: body tags bomb", frames: [][]byte{sized(cat(header(3, 12, true), []byte{1, 0, 0}, hugeUvarint))}},
		{name: "Produce: 2^31-1 topics", frames: [][]byte{sized(cat(header(0, 7, false), []byte{0xff, 0xff, 0, 1, 0, 0, 0, 9}, i32(1<<31-1)))}},
		{name: "Fetch: 2^31-1 partitions", frames: [][]byte{sized(cat(header(1, 4, false), i32(-1), i32(0), i32(0), i32(1<<20), []byte{0}, i32(1), []byte{0, 1, 't'}, i32(1<<31-1)))}},
		{name: "OffsetFetch: 2^31-1 topics", frames: [][]byte{sized(cat(header(9, 1, false), []byte{0, 1, 'g'}, i32(1<<31-1)))}},
		{name: "JoinGroup: metadata longer than the frame", frames: [][]byte{sized(cat(header(11, 0, false), []byte{0, 1, 'g'}, i32(10000), []byte{0, 0}, []byte{0, 1, 'c'}, i32(1), []byte{0, 1, 'r'}, i32(1<<30)))}},
		{name: "CreateTopics: 2^31-1 assignments", frames: [][]byte{sized(cat(header(19, 2, false), i32(1), []byte{0, 1, 't'}, i32(1), []byte{0, 1}, i32(1<<31-1)))}},
		{name: "Vote with a null everything", frames: [][]byte{sized(cat(header(52, 0, true), []byte{0, 0, 0, 0}))}},
		{name: "FetchSnapshot without topics", frames: [][]byte{sized(cat(header(59, 0, true), i32(-1), i32(1000), []byte{1, 0}))}},
	}
	many := kmsg.NewPtrMetadataRequest()
	many.Version = 1
	for i := range 100_000 {
		many.Topics = append(many.Topics, kmsg.MetadataRequestTopic{Topic: kmsg.StringPtr(fmt.Sprint("no-such-topic-", i))})
	}
	offsets := kmsg.NewPtrOffsetFetchRequest() // the response would need much more memory than the request
	offsets.Version, offsets.Group = 1, "g"
	offsets.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "victim", Partitions: make([]int32, 3_000_000)}}
	as = append(as, attack{name: "OffsetFetch: three million partitions", frames: [][]byte{frameOf(offsets)}})
	parts := kmsg.NewPtrCreateTopicsRequest()
	parts.Version, parts.TimeoutMillis = 5, 5000
	parts.Topics = append(parts.Topics, kmsg.CreateTopicsRequestTopic{Topic: "too-many", NumPartitions: 1<<31 - 1, ReplicationFactor: 1})
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.ReplicaID, fetch.SessionEpoch, fetch.MaxBytes, fetch.MaxWaitMillis = 12, -1, -1, 1<<31-1, 1
	ft := kmsg.NewFetchRequestTopic()
	ft.Topic = "victim"
	for i := range 100_000 {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.PartitionMaxBytes = int32(i), 1<<31-1
		ft.Partitions = append(ft.Partitions, p)
	}
	fetch.Topics = append(fetch.Topics, ft)
	ids := kmsg.NewPtrMetadataRequest()
	ids.Version = 12
	for i := range 300_000 {
		ids.Topics = append(ids.Topics, kmsg.MetadataRequestTopic{TopicID: [16]byte{byte(i), byte(i >> 8), byte(i >> 16), 1}})
	}
	keys := kmsg.NewPtrIncrementalAlterConfigsRequest()
	keys.Resources = append(keys.Resources, kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: "1"})
	for i := range 300_000 {
		keys.Resources[0].Configs = append(keys.Resources[0].Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: fmt.Sprintf("%x", i)})
	}
	described := kmsg.NewPtrDescribeConfigsRequest()
	described.IncludeSynonyms, described.IncludeDocumentation, described.Version = true, true, 3
	for range 100_000 { // each response would have about 100 KiB
		described.Resources = append(described.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1"})
	}
	pattern := kmsg.NewPtrListTransactionsRequest()
	pattern.Version, pattern.TransactionalIDPattern = 2, kmsg.StringPtr(strings.Repeat("(?:.?){1000}", 1600))
	for _, r := range []kmsg.Request{many, parts, fetch, ids, keys, described, pattern} {
		as = append(as, attack{name: fmt.Sprintf("%s v%d: far too many", kmsg.NameForKey(r.Key()), r.GetVersion()), wantsAnswer: true, frames: [][]byte{frameOf(r)}})
	}
	return as
}

// batches are Produce requests with wrong counts and lengths in their records.
func batches() []attack {
	gz := func(n int) []byte {
		var b bytes.Buffer
		w, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed)
		_, _ = io.CopyN(w, zeros{}, int64(n))
		_ = w.Close()
		return b.Bytes()
	}
	enc, _ := zstd.NewWriter(nil)
	zs := enc.EncodeAll(make([]byte, 64<<20), nil)
	window := []byte{0x28, 0xb5, 0x2f, 0xfd, 0x00, 0xb8, 0x01, 0x00, 0x00} // a zstd frame that asks for a window of gigabytes
	lz4Bomb := append([]byte{0x04, 0x22, 0x4d, 0x18, 0x60, 0x70, 0x73}, bytes.Repeat([]byte{0x01, 0, 0, 0x80, 0}, 1000)...)
	xerial := append([]byte("\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01"), 0x7f, 0xff, 0xff, 0xff, 1, 2, 3)
	snappyLie := []byte{0xff, 0xff, 0xff, 0xff, 0x07, 0, 0}
	cases := []struct {
		name  string
		attrs int16
		data  []byte
		count int32
	}{
		{"gzip bomb", 1, gz(256 << 20), 1}, {"gzip cut", 1, gz(1 << 20)[:500], 1}, {"zstd bomb", 4, zs, 1}, {"zstd window of gigabytes", 4, window, 1},
		{"zstd that is none", 4, []byte("nonsense"), 1}, {"lz4 of empty blocks", 3, lz4Bomb, 1}, {"lz4 that is none", 3, []byte("nonsense"), 1},
		{"snappy block longer than the data", 2, xerial, 1}, {"snappy that claims gigabytes", 2, snappyLie, 1}, {"unknown codec", 7, []byte("x"), 1},
		{"count 2^31-1", 0, []byte{0x02, 0, 0, 0, 0, 0}, 1<<31 - 1}, {"count minus one", 0, []byte{0x02, 0, 0, 0, 0, 0}, -1}, {"record length minus one", 0, []byte{0x01}, 1},
		{"record length of gigabytes", 0, []byte{0xfe, 0xff, 0xff, 0xff, 0x0f, 0}, 1}, {"header count of gigabytes", 0, []byte{0x16, 0, 0, 0, 1, 1, 0xfe, 0xff, 0xff, 0xff, 0x0f, 0}, 1},
		{"varint without an end", 0, bytes.Repeat([]byte{0x80}, 64), 1},
	}
	var as []attack
	for _, c := range cases {
		for _, compress := range []string{"victim", "squeezed"} {
			as = append(as, attack{name: "Produce: " + c.name + " to " + compress, wantsAnswer: true, frames: [][]byte{produceFrame(compress, recordBatch(c.attrs, c.count, c.data))}})
		}
	}
	lying := recordBatch(0, 1, []byte{0x0c, 0, 0, 0, 1, 0, 0})
	binary.BigEndian.PutUint32(lying[8:], 1<<30)
	short := recordBatch(0, 1, nil)[:30]
	return append(as,
		attack{name: "Produce: batch length of gigabytes", wantsAnswer: true, frames: [][]byte{produceFrame("victim", lying)}},
		attack{name: "Produce: half a header", wantsAnswer: true, frames: [][]byte{produceFrame("victim", short)}})
}

// batchHeaders are Produce requests with a valid checksum and extreme values in the batch's header or record.
func batchHeaders() []attack {
	const transactional = 0x10
	produce := func(name string, change func(*kmsg.RecordBatch)) attack {
		b := newBatch(0, 1, []byte{0x0c, 0, 0, 0, 1, 1, 0})
		change(&b)
		return attack{name: "Produce: " + name, wantsAnswer: true, frames: [][]byte{produceFrame("victim", encodeBatch(b))}}
	}
	return []attack{
		produce("transaction without a producer id", func(b *kmsg.RecordBatch) { b.Attributes = transactional }),
		produce("smallest timestamp", func(b *kmsg.RecordBatch) { b.FirstTimestamp, b.MaxTimestamp = math.MinInt64, math.MinInt64 }),
		produce("largest timestamp", func(b *kmsg.RecordBatch) { b.FirstTimestamp, b.MaxTimestamp = math.MaxInt64, math.MaxInt64 }),
		produce("timestamp that overflows", func(b *kmsg.RecordBatch) { b.FirstTimestamp, b.Records = math.MaxInt64, []byte{0x0c, 0, 2, 0, 1, 1, 0} }),
		produce("negative deltas in a record", func(b *kmsg.RecordBatch) { b.Records = []byte{0x0c, 0, 3, 3, 1, 1, 0} }),
	}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

func recordBatch(attrs int16, count int32, records []byte) []byte {
	return encodeBatch(newBatch(attrs, count, records))
}

func newBatch(attrs int16, count int32, records []byte) kmsg.RecordBatch {
	return kmsg.RecordBatch{PartitionLeaderEpoch: -1, Magic: 2, Attributes: attrs, LastOffsetDelta: max(count-1, 0), ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: count, Records: records}
}

// encodeBatch encodes b with the correct length and checksum.
func encodeBatch(b kmsg.RecordBatch) []byte {
	out := b.AppendTo(nil)
	binary.BigEndian.PutUint32(out[8:], uint32(len(out)-12))
	binary.BigEndian.PutUint32(out[17:], crc32.Checksum(out[21:], crc32.MakeTable(crc32.Castagnoli)))
	return out
}

func produceFrame(topic string, records []byte) []byte {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, 1, 5000
	t := kmsg.NewProduceRequestTopic()
	t.Topic = topic
	t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Records: records})
	req.Topics = append(req.Topics, t)
	return frameOf(req)
}
