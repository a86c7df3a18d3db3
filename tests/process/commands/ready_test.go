package commands

import (
	"context"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// A controller is ready when it knows a leader.
func TestAControllerIsReadyWithALeader(t *testing.T) {
	t.Parallel()
	alone := []string{"process.roles=controller", "listeners=CONTROLLER://127.0.0.1:0", "gregor.http.listener=127.0.0.1:0"}
	p := rig.Launch(t, "server", rig.Formatted(t, alone...))
	p.AwaitOutput("Kafka Server started", "This node is the active controller")
	if code, text := p.Page("/readyz"); code != http.StatusOK || text != "ok\n" {
		t.Errorf("with a leader: %d %s", code, text)
	}
	p.Send(syscall.SIGTERM)
	p.AwaitExit(0)

	file := rig.Configuration(t, alone...)
	rig.Launch(t, "format", "-c", file, "-t", node.ClusterID, "-I", "1@127.0.0.1:1:Fp0B2BWFRpKboyRdFYn8fw,2@127.0.0.1:2:5L6g3nShT-eMCtK--X86sw").AwaitExit(0)
	p = rig.Launch(t, "server", file)
	p.AwaitOutput("Kafka Server started")
	if code, text := p.Page("/readyz"); code != http.StatusServiceUnavailable || text != "no leader of the quorum is known\n" {
		t.Errorf("without one: %d %s", code, text)
	}
	if code, text := p.Page("/livez"); code != http.StatusOK || text != "ok\n" {
		t.Errorf("/livez: %d %s", code, text)
	}
	p.Send(syscall.SIGTERM)
	p.AwaitExit(0)
}

// If an address cannot be used, the error names the property with the address.
func TestAddressesThatCannotBeUsed(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for override, want := range map[string]string{
		"gregor.http.listener=" + taken.Addr().String():                                "the port is in use: stop the process that uses it, or change gregor.http.listener",
		"gregor.http.listener=192.0.2.1:9404":                                          "this machine does not have the address: correct the host in gregor.http.listener",
		"listeners=PLAINTEXT://" + taken.Addr().String() + ",CONTROLLER://127.0.0.1:0": "the port is in use: stop the process that uses it, or change listeners",
		"listeners=PLAINTEXT://192.0.2.1:0,CONTROLLER://127.0.0.1:0":                   "this machine does not have the address: correct the host in listeners",
		"listeners=PLAINTEXT://no-such-host.onion:0,CONTROLLER://127.0.0.1:0":          "correct the host in listeners",
	} {
		said := rig.Launch(t, "server", rig.Formatted(t), "--override", override).AwaitExit(1)
		if !strings.Contains(said, want) || strings.Count(said, "\n") != 1 {
			t.Errorf("%s: it said %q, want one line with %q", override, said, want)
		}
	}
}

// A development node serves metrics by default. The metrics pass the checks of promtool, except for
// some names that dashboards for Apache Kafka require.
func TestMetricsOfADevelopmentNode(t *testing.T) {
	t.Parallel()
	p := rig.Launch(t, "--data", t.TempDir(), "--listen", "127.0.0.1:0")
	p.AwaitOutput("Kafka Server started")
	code, text := p.Page("/metrics")
	if code != http.StatusOK {
		t.Fatalf("/metrics: %d %s", code, text)
	}
	remarks, err := promlint.New(strings.NewReader(text)).Lint()
	if err != nil {
		t.Fatal(err)
	}
	ofKafkasNames := []string{"metric names should not contain abbreviated units", `non-summary metrics should not have "quantile" label`,
		`non-histogram and non-summary metrics should not have "_count" suffix`}
	for _, r := range remarks {
		if !strings.HasPrefix(r.Metric, "kafka_") || !slices.Contains(ofKafkasNames, r.Text) {
			t.Errorf("%s: %s", r.Metric, r.Text)
		}
	}
	p.Send(syscall.SIGTERM)
	p.AwaitExit(0)
}

// A development node has a coordinator for groups, transactions and share groups: it can create their
// internal topics with its single broker.
func TestCoordinatorsOfADevelopmentNode(t *testing.T) {
	t.Parallel()
	p := rig.Launch(t, "--data", t.TempDir(), "--listen", "127.0.0.1:0")
	p.AwaitOutput("Kafka Server started")
	cl, err := kgo.NewClient(kgo.SeedBrokers(rig.BoundClients.FindStringSubmatch(p.Stdout.String())[1]))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for kind, key := range []string{"group", "transactional-id", "group:AAAAAAAAAAAAAAAAAAAAAQ:0"} {
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.CoordinatorType, find.CoordinatorKeys = int8(kind), []string{key}
		for code := int16(-1); code != 0; time.Sleep(10 * time.Millisecond) {
			found, err := find.RequestWith(ctx, cl)
			if err != nil {
				t.Fatalf("%s: %v, the last error code is %d:\n%s", key, err, code, &p.Stdout)
			}
			code = found.Coordinators[0].ErrorCode
		}
	}
}

func TestProfilesCanBeTurnedOff(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]int{"": http.StatusOK, "gregor.http.pprof.enable=false": http.StatusNotFound} {
		b := rig.StartBroker(t, "gregor.http.listener=127.0.0.1:0", setting)
		for _, path := range []string{"/debug/pprof/", "/debug/pprof/goroutine", "/debug/pprof/trace?seconds=0.01"} {
			if status, _ := b.Page(path); status != want {
				t.Errorf("%s with %q: %d", path, setting, status)
			}
		}
		if status, _ := b.Page("/metrics"); status != http.StatusOK {
			t.Errorf("/metrics with %q: %d", setting, status)
		}
	}
}
