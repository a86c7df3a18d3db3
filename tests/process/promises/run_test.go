package promises

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// served is gregor run without a command. The lines of this file are the documented protocol.
type served struct {
	t        *testing.T
	requests io.Writer
	answers  *bufio.Scanner
	first    map[string]string
	brokers  []string
}

func startServed(t *testing.T, flags string) *served {
	t.Parallel()
	cmd := exec.Command(rig.Binary(t), strings.Fields("run "+flags)...)
	requests, err := cmd.StdinPipe()
	rig.Must(t, err)
	answers, err := cmd.StdoutPipe()
	rig.Must(t, err)
	p := rig.LaunchCommand(t, cmd)
	t.Cleanup(func() {
		requests.Close()
		p.AwaitExit(0)
	})
	s := &served{t: t, requests: requests, answers: bufio.NewScanner(answers)}
	s.answers.Scan()
	rig.Must(t, json.Unmarshal(s.answers.Bytes(), &s.first))
	s.brokers = strings.Split(s.first["bootstrapServers"], ",")
	return s
}

func (s *served) ask(format string, args ...any) string {
	fmt.Fprintf(s.requests, format+"\n", args...)
	s.answers.Scan()
	return s.answers.Text()
}

func (s *served) do(format string, args ...any) {
	s.t.Helper()
	if answer := s.ask(format, args...); answer != "{}" {
		s.t.Fatalf("%s: %s", format, answer)
	}
}

func (s *served) refuses(request, cause string) {
	s.t.Helper()
	if answer := s.ask("%s", request); !strings.HasPrefix(answer, `{"error":"`) || !strings.Contains(answer, cause) {
		s.t.Errorf("%s: want an error with %q, got %s", request, cause, answer)
	}
}

func (s *served) leader() (node int) {
	s.t.Helper()
	answer := s.ask(`{"op":"leader","topic":"orders","partition":0}`)
	if _, err := fmt.Sscanf(answer, `{"node":%d}`, &node); err != nil {
		s.t.Fatal(answer)
	}
	return node
}

func (s *served) client(more ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(more, kgo.SeedBrokers(s.brokers...), kgo.MetadataMinAge(50*time.Millisecond))...)
	rig.Must(s.t, err)
	s.t.Cleanup(cl.Close)
	return cl
}

func (s *served) write(cl *kgo.Client) (offset int64) {
	s.t.Helper()
	record := &kgo.Record{Topic: "orders"}
	rig.Must(s.t, cl.ProduceSync(rig.Context(s.t), record).FirstErr())
	return record.Offset
}

func TestRunProtocolMovesLeaders(t *testing.T) {
	s := startServed(t, "--nodes 3")
	s.do(`{"op":"createTopic","topic":"orders","partitions":1,"replicas":3,"configs":{"min.insync.replicas":"2"}}`)
	cl := s.client()
	for _, op := range []string{"kill", "stop"} {
		old := s.leader()
		s.do(`{"op":%q,"node":%d}`, op, old)
		if _, err := net.Dial("tcp", s.brokers[old-1]); err == nil || s.leader() == old {
			t.Fatalf("after %s, node %d accepts connections or still leads", op, old)
		}
		s.write(cl)
		s.do(`{"op":"createTopic","topic":%q}`, op)
		s.do(`{"op":"restart","node":%d}`, old)
		s.do(`{"op":"waitInSync"}`)
	}
	old := s.leader()
	s.do(`{"op":"cut","node":%d}`, old)
	s.refuses(`{"op":"createTopic","topic":"late"}`, "heal it first")
	rig.Until(t, "another leader", func() bool { return s.leader() != old })
	s.do(`{"op":"heal"}`)
	s.do(`{"op":"waitInSync"}`)
	if offset := s.write(cl); offset != 2 {
		t.Errorf("the third record has offset %d", offset)
	}
}

func TestRunProtocolKeepsTheRegistryWhicheverNodeFails(t *testing.T) {
	s := startServed(t, "--nodes 3")
	register := func(subject string) {
		web := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
		url := s.first["schemaRegistryUrl"] + "/subjects/" + subject + "/versions"
		resp, err := web.Post(url, "application/json", strings.NewReader(`{"schema": "\"string\""}`))
		rig.Must(t, err)
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s", subject, resp.Status)
		}
	}
	register("before")
	s.do(`{"op":"kill","node":1}`)
	register("killed")
	s.do(`{"op":"cut","node":2,"peer":0}`)
	register("cut")
}

func TestRunProtocolSaysThatTwoNodesSurviveNoFailure(t *testing.T) {
	s := startServed(t, "--nodes 2 --topic orders")
	s.do(`{"op":"kill","node":%d}`, s.leader())
	s.refuses(`{"op":"leader","topic":"orders","partition":0}`, "start three")
}

func TestRunProtocolLosesOneAnswer(t *testing.T) {
	s := startServed(t, "--topic orders")
	safe, unsafe := s.client(), s.client(kgo.DisableIdempotentWrite())
	s.do(`{"op":"loseAnswer"}`)
	once := s.write(safe)
	s.do(`{"op":"loseAnswer"}`)
	twice := s.write(unsafe)
	s.do(`{"op":"loseAnswer"}`)
	s.do(`{"op":"heal"}`)
	if healed := s.write(unsafe); once != 0 || twice != 2 || healed != 3 {
		t.Errorf("want the offsets 0, 2 and 3, got %d, %d and %d", once, twice, healed)
	}
}

func TestRunProtocolDelaysClients(t *testing.T) {
	s := startServed(t, "--topic orders")
	impatient := http.Client{Timeout: 200 * time.Millisecond, Transport: &http.Transport{DisableKeepAlives: true}}
	list := func() error {
		resp, err := impatient.Get(s.first["schemaRegistryUrl"] + "/subjects")
		if err != nil {
			return err
		}
		return resp.Body.Close()
	}
	rig.Await(t, list)
	for _, fault := range []string{`{"op":"cut","node":1,"peer":0}`, `{"op":"slow","node":1,"ms":3600000,"peer":0}`} {
		s.do("%s", fault)
		if err := list(); !os.IsTimeout(err) {
			t.Errorf("%s: want a timeout, got %v", fault, err)
		}
		s.do(`{"op":"heal"}`)
		rig.Await(t, list)
	}
}

func TestRunProtocolAdvancesTheClockOfASecuredCluster(t *testing.T) {
	s := startServed(t, "--topic orders --tls --user alice:a:b")
	authority, err := os.ReadFile(s.first["caFile"])
	rig.Must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	cl := s.client(kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(rig.Scram512("alice", "a:b")))
	s.write(cl)
	s.refuses(`{"op":"loseAnswer"}`, "without TLS")
	s.do(`{"op":"advanceClock","ms":%d}`, 8*24*time.Hour.Milliseconds())
	rig.Until(t, "retention", func() bool {
		starts, err := kadm.NewClient(cl).ListStartOffsets(rig.Context(t), "orders")
		return err == nil && starts["orders"][0].Offset == 1
	})
}

func TestRunProtocolGoesOnAfterMistakes(t *testing.T) {
	s := startServed(t, "--topic orders:2")
	for request, cause := range map[string]string{
		`kill 1`:                    "not a JSON object",
		`{"op":"explode"}`:          "there is no op",
		`{"op":"kill"}`:             "needs the field",
		`{"op":"kill","node":"1"}`:  "wrong type",
		`{"op":"restart","node":2}`: "no node 2",
		`{"op":"cut","node":0}`:     "no node 0",
		`{"op":"heal","node":1}`:    "has no field",

		`{"op":"advanceClock","ms":18446744073710}`:            "out of range",
		`{"op":"leader","topic":"orders","partition":2}`:       "0 to 1",
		`{"op":"createTopic","topic":"orders"}`:                "exists already",
		`{"op":"createTopic","topic":"t","replicas":2}`:        "number of nodes is 1",
		`{"op":"createTopic","topic":"t","configs":{"x":"y"}}`: "INVALID_CONFIG",
	} {
		s.refuses(request, cause)
	}
	s.do(`{"op":"kill","node":1}`)
	s.refuses(`{"op":"createTopic","topic":"t"}`, "nodes are down")
	s.refuses(`{"op":"waitInSync"}`, "no majority")
	s.do(`{"op":"restart","node":1}`)
	s.write(s.client())
}
