package commands

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// fromEnv starts a server that has only these variables.
func fromEnv(t *testing.T, dir string, variables ...string) *rig.Program {
	t.Helper()
	return launchWith(t, append([]string{"env", "-i", "KAFKA_GREGOR_HTTP_LISTENER=", "KAFKA_LOG_DIRS=" + dir}, variables...), "server", "--from-env")
}

// freeAddresses returns at most nine addresses below the ephemeral range, where no outgoing connection takes the port of a node
// that is down. The test listens on the first port of their block, so that other tests choose another block.
func freeAddresses(t *testing.T, n int) (out []string) {
	t.Helper()
	for first := 15000; first < 19000; first += 10 {
		out = nil
		for port := first; port <= first+n; port++ {
			l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
			if err != nil {
				break
			}
			if port == first {
				t.Cleanup(func() { l.Close() })
				continue
			}
			out = append(out, l.Addr().String())
			l.Close()
		}
		if len(out) == n {
			return out
		}
	}
	t.Fatal("no free ports")
	return nil
}

func TestFromEnvFormatsOnlyEmptyFolders(t *testing.T) {
	t.Parallel()
	dir, other, old, at := t.TempDir(), t.TempDir(), t.TempDir(), freeAddresses(t, 2)
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "lost+found"), 0o700), os.WriteFile(filepath.Join(dir, ".gitkeep"), nil, 0o600),
		os.Mkdir(filepath.Join(dir, ".snapshot"), 0o700), os.WriteFile(filepath.Join(dir, "README"), nil, 0o600),
		os.Mkdir(filepath.Join(other, "orders-0"), 0o700),
		os.WriteFile(filepath.Join(old, "meta.properties"), []byte("version=0\nbroker.id=1\ncluster.id="+node.ClusterID), 0o600)); err != nil {
		t.Fatal(err)
	}
	variables := []string{"KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://" + at[0] + ",CONTROLLER://" + at[1] + ",", "KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT",
		"KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "KAFKA_CLIENT_USERS=al", `KAFKA_CLIENT_PASSWORDS=s3"c\ret`,
		"KAFKA_INTER_BROKER_PASSWORD=s3b", "KAFKA_CONTROLLER_PASSWORD=s3c", "GREGOR_SCRAM_USER_X_NAME=bo", "GREGOR_SCRAM_USER_X_PASSWORD=s3,]"}
	for start := range 2 {
		p := fromEnv(t, dir, variables...)
		p.AwaitOutput("Kafka Server started")
		for _, login := range []sasl.Mechanism{plain.Auth{User: "al", Pass: `s3"c\ret`}.AsMechanism(),
			scram.Auth{User: "al", Pass: `s3"c\ret`}.AsSha256Mechanism(), scram.Auth{User: "bo", Pass: "s3,]"}.AsSha512Mechanism()} {
			cl, _ := kgo.NewClient(kgo.SeedBrokers(at[0]), kgo.SASL(login))
			if err := cl.Ping(t.Context()); err != nil {
				t.Errorf("%s: %v", login.Name(), err)
			}
			cl.Close()
		}
		p.Send(syscall.SIGTERM)
		if all := p.AwaitExit(0); strings.Contains(all, "Formatting") != (start == 0) || regexp.MustCompile(`s3["bc,]\W`).MatchString(all) {
			t.Errorf("start %d:\n%s", start, all)
		}
	}
	for want, p := range map[string]*rig.Program{
		"correct CLUSTER_ID":  fromEnv(t, dir, append(variables, "CLUSTER_ID="+node.ClusterID)...),
		"/meta.properties)":   fromEnv(t, filepath.Dir(dir), variables...),
		"is in ZooKeeper":     fromEnv(t, old, append(variables, "KAFKA_ZOOKEEPER_CONNECT=localhost:2181")...),
		"it has orders-0":     fromEnv(t, other, variables...),
		"has no metadata log": fromEnv(t, filepath.Join(other, "new")+","+dir, variables...),
		"GREGOR_JOIN_ONLY":    fromEnv(t, filepath.Join(other, "new"), append(variables, "GREGOR_JOIN_ONLY=true")...),
	} {
		if all := p.AwaitExit(1); !strings.Contains(all, want) {
			t.Errorf("want %q:\n%s", want, all)
		}
	}
}

// awaitVoters waits until the quorum has three voters with equal logs, none of which has the directory id `lost`. It returns the id of voter 0.
func awaitVoters(t *testing.T, broker string, lost [16]byte) [16]byte {
	t.Helper()
	cl, _ := kgo.NewClient(kgo.SeedBrokers(broker))
	defer cl.Close()
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: ids.MetadataTopic, Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	for began := time.Now(); time.Since(began) < 2*time.Minute; time.Sleep(100 * time.Millisecond) {
		resp, err := req.RequestWith(t.Context(), cl.SeedBrokers()[0])
		if err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions[0].CurrentVoters) != 3 {
			continue
		}
		voters := resp.Topics[0].Partitions[0].CurrentVoters
		if voters[0].LogEndOffset != voters[1].LogEndOffset || voters[1].LogEndOffset != voters[2].LogEndOffset {
			continue // the leader lists a new voter before the others have that record, and its loss would then end the quorum
		}
		for _, v := range voters {
			if v.ReplicaID == 0 && v.ReplicaDirectoryID != lost {
				return v.ReplicaDirectoryID
			}
		}
	}
	t.Fatal("the quorum did not get three voters")
	return lost
}

func TestFounderWithLostVolumeJoins(t *testing.T) {
	t.Parallel()
	at := freeAddresses(t, 6)
	start := func(id int) *rig.Program {
		return fromEnv(t, t.TempDir(), fmt.Sprint("KAFKA_NODE_ID=", id), "KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS="+strings.Join(at[:3], ","),
			"KAFKA_LISTENERS=CONTROLLER://"+at[id]+",PLAINTEXT://"+at[3+id], "KAFKA_CONTROLLER_QUORUM_FETCH_TIMEOUT_MS=700", "KAFKA_INITIAL_BROKER_REGISTRATION_TIMEOUT_MS=600000",
			"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "KAFKA_CONTROLLER_PASSWORD=secret")
	}
	founder := start(0)
	founder.AwaitOutput("waiting before it is formatted")
	start(1)
	start(2)
	founder.AwaitOutput(`"founds_quorum": true`)
	lost := awaitVoters(t, at[4], [16]byte{})
	founder.Kill()
	again := start(0)
	again.AwaitOutput("Formatting empty directories")
	if !strings.Contains(again.Stdout.String(), `"founds_quorum": false`) {
		t.Fatal(&again.Stdout)
	}
	awaitVoters(t, at[4], lost)
}

func TestServerCheck(t *testing.T) {
	t.Parallel()
	file := rig.Configuration(t, "ssl.key.pasword=s3cret")
	check := func(code int, variables []string, args ...string) (string, string) {
		p := launchWith(t, append([]string{"env", "-i"}, variables...), append([]string{"server", file, "--check"}, args...)...)
		if all := p.AwaitExit(code); strings.Contains(all, "s3cret") {
			t.Errorf("a secret is printed:\n%s", all)
		}
		return p.Stdout.String(), p.Stderr.String()
	}
	variables := []string{"KAFKA_NUM_PARTITIONS=x", "KAFKA_SSL_KEY_PASSWORD=s3cret", "KAFKA_SSL_KEYSTORE_PASWORD=s3cret"}
	if out, _ := check(0, variables); !regexp.MustCompile(`(?m)^node.id=1 +# .*server.properties$`).MatchString(out) || strings.Contains(out, "# KAFKA_") ||
		!strings.Contains(out, "set no property: KAFKA_NUM_PARTITIONS") {
		t.Error(out)
	}
	out, stderr := check(1, variables, "--from-env", "-o", "json")
	type property struct{ Key, Value, Origin string }
	var c struct {
		Valid      bool
		Properties []property
	}
	if err := json.Unmarshal([]byte(out), &c); err != nil || c.Valid || !strings.Contains(stderr, "num.partitions: KAFKA_NUM_PARTITIONS") ||
		!slices.Contains(c.Properties, property{"ssl.key.password", "[hidden]", "KAFKA_SSL_KEY_PASSWORD"}) {
		t.Error(err, out, stderr)
	}
	if _, stderr := check(1, []string{"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SSL,CONTROLLER:PLAINTEXT", "KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT",
		"KAFKA_SSL_KEYSTORE_FILENAME=" + file + ".jks", "KAFKA_SSL_KEYSTORE_PASSWORD=s3cret"}, "--from-env"); !strings.Contains(stderr, file+".jks") {
		t.Error(stderr)
	}
	badStore := []string{"--override", "remote.log.storage.system.enable=true", "--override", "gregor.remote.storage.url=ftp://bucket"}
	_, checked := check(1, nil, badStore...)
	if started := rig.Launch(t, append([]string{"server", file}, badStore...)...).AwaitExit(1); !strings.Contains(checked, "gregor.remote.storage.url") || !strings.Contains(started, checked) {
		t.Errorf("--check: %s\nstart: %s", checked, started)
	}
	if _, err := os.Stat(filepath.Join(filepath.Dir(file), "data")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the log directory was created: %v", err)
	}
}

// A container often cannot reach the addresses that brokers advertise for the host.
func TestHealthCheckPassesWithAnUnreachableBroker(t *testing.T) {
	t.Parallel()
	at := freeAddresses(t, 3)
	fromEnv(t, t.TempDir(), "KAFKA_LISTENERS=PLAINTEXT://"+at[0]+",CONTROLLER://"+at[1], "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://"+at[2]).AwaitOutput("Kafka Server started")
	runProgram(t, strings.NewReader(""), nil, "kafka-broker-api-versions.sh", "--bootstrap-server", at[0]).want(0, `id: 1 .* -> ERROR: `, ``)
	runProgram(t, strings.NewReader(""), nil, "kafka-broker-api-versions.sh", "--bootstrap-server", at[2]).want(1, `^$`, `.`)
}
