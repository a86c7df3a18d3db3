package commands

import (
	"crypto/tls"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

// privateNames matches the topic and the group of useCluster, the user, and the text of a profile.
var privateNames = regexp.MustCompile(`payroll|auditors|alice|goroutine profile`)

// skipVerification is the TLS of a stranger, who has no trust store.
var skipVerification = &tls.Config{InsecureSkipVerify: true}

// useCluster creates a topic, a group and a client whose names a stranger must not learn.
func useCluster(t *testing.T, clientFile string) {
	t.Helper()
	for _, line := range []string{"topic create payroll --partitions 1", "produce payroll", "consume payroll --group auditors"} {
		args := append(strings.Fields(line), "--command-config", clientFile)
		runProgram(t, strings.NewReader("record\n"), nil, args...).want(0, ``, ``)
	}
}

// getWithToken returns the status 0 if there is no response.
func getWithToken(t *testing.T, url, token string) (status int, page string) {
	t.Helper()
	req := mustGet(http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil))(t)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: skipVerification, DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return 0, ""
	}
	defer resp.Body.Close()
	return resp.StatusCode, string(mustGet(io.ReadAll(resp.Body))(t))
}

// askAsStranger asks each port for pages and for its topics, with and without TLS, and without credentials.
func askAsStranger(t *testing.T, addresses []string) {
	t.Helper()
	for _, address := range addresses {
		for _, path := range []string{"/", "/metrics", "/livez?verbose", "/readyz", "/insyncz", "/topics", "/groups",
			"/debug/pprof/goroutine?debug=1"} {
			for _, scheme := range []string{"http://", "https://"} {
				if _, page := getWithToken(t, scheme+address+path, ""); privateNames.MatchString(page) {
					t.Errorf("%s%s%s has %q", scheme, address, path, privateNames.FindString(page))
				}
			}
		}
	}
}

func expectNoMetadata(t *testing.T, address string, options ...kgo.Opt) {
	t.Helper()
	cl := mustGet(kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.RequestRetries(0))...))(t)
	defer cl.Close()
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), cl.SeedBrokers()[0])
	if err == nil {
		t.Errorf("%s lists %d topics", address, len(resp.Topics))
	}
}

func awaitNamesWithToken(t *testing.T, url, token string) {
	t.Helper()
	rig.Until(t, "the topic and the group in the metrics", func() bool {
		_, page := getWithToken(t, url, token)
		return strings.Contains(page, `topic="payroll"`) && strings.Contains(page, `"auditors"`)
	})
}

// expectPrivateFiles checks that other users have no access to a directory and to anything in it.
func expectPrivateFiles(t *testing.T, dir string) {
	t.Helper()
	rig.Must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode()&0o007 != 0 && runtime.GOOS != "windows" {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
		return err
	}))
}

func TestSecuredImageGivesStrangersNoName(t *testing.T) {
	t.Parallel()
	dir, at := t.TempDir(), freeAddresses(t, 4)
	rig.Must(t, os.Chmod(dir, 0o755))
	variables := []string{"KAFKA_LISTENERS=SASL_PLAINTEXT://" + at[0] + ",CONTROLLER://" + at[1],
		"KAFKA_GREGOR_HTTP_LISTENER=" + at[2], "KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
		"KAFKA_CLIENT_USERS=alice", "KAFKA_CLIENT_PASSWORDS=secret", "KAFKA_INTER_BROKER_PASSWORD=b", "KAFKA_CONTROLLER_PASSWORD=c",
		"KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1", "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0"}
	clientFile := filepath.Join(t.TempDir(), "client.properties")
	saveText(t, clientFile, "bootstrap.servers="+at[0]+"\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		"sasl.jaas.config="+rig.PlainModule+`username="alice" password="secret";`)
	metrics := "http://" + at[2] + "/metrics"

	check := launchWith(t, append([]string{"env", "-i", "KAFKA_LOG_DIRS=" + dir}, variables...), "server", "--from-env", "--check")
	check.AwaitOutput("Warning: Nobody can read /metrics")
	check.AwaitExit(0)
	p := fromEnv(t, dir, variables...)
	p.AwaitOutput("Kafka Server started", "set gregor.http.metrics.token")
	useCluster(t, clientFile)
	askAsStranger(t, at[:3])
	expectNoMetadata(t, at[0])
	for url, want := range map[string]int{metrics: http.StatusUnauthorized, "http://" + at[2] + "/readyz": http.StatusOK} {
		if status, page := getWithToken(t, url, ""); status != want {
			t.Errorf("%s: %d %s", url, status, page)
		}
	}
	askMirrorAsStranger(t, clientFile, at[3])
	p.Send(syscall.SIGTERM)
	p.AwaitExit(0)
	expectPrivateFiles(t, dir)

	for variable, token := range map[string]string{
		"KAFKA_GREGOR_HTTP_METRICS_TOKEN=sesame": "sesame",
		"KAFKA_GREGOR_HTTP_ALLOW_ANONYMOUS=true": "",
	} {
		p = fromEnv(t, dir, append(variables, variable)...)
		p.AwaitOutput("Kafka Server started")
		awaitNamesWithToken(t, metrics, token)
		p.Send(syscall.SIGTERM)
		p.AwaitExit(0)
	}
}

// askMirrorAsStranger copies a source with authentication, first without a token for the metrics and then with one.
func askMirrorAsStranger(t *testing.T, sourceFile, address string) {
	destination := rig.StartBroker(t)
	for token, series := range map[string]string{
		"":       "\ngregor_mirror_lag_records 0\n",
		"sesame": `gregor_mirror_lag_records{topic="payroll"} 0`,
	} {
		p := launchWith(t, []string{"env", "GREGOR_METRICS_TOKEN=" + token}, "mirror", "run", "--no-access", "--no-groups",
			"--source-config", sourceFile, "-b", destination.Address, "--metrics", address)
		p.AwaitIn(&p.Stderr, "/metrics\n")
		rig.Until(t, series, func() bool {
			_, page := getWithToken(t, "http://"+address+"/metrics", token)
			return strings.Contains(page, series)
		})
		askAsStranger(t, []string{address})
		p.Kill()
	}
}

func TestClusterOfInitGivesStrangersNoName(t *testing.T) {
	t.Parallel()
	folder, at := filepath.Join(t.TempDir(), "prod"), freeAddresses(t, 5)
	rig.Launch(t, "init", folder, "--nodes", at[0]).AwaitExit(0)
	file := mustGet(filepath.Glob(filepath.Join(folder, "*", "server.properties")))(t)[0]
	p := rig.Launch(t, "server", file, "--override", "offsets.topic.num.partitions=1",
		"--override", "group.initial.rebalance.delay.ms=0")
	p.AwaitOutput("Kafka Server started")
	awaitConsole(p)
	useCluster(t, filepath.Join(folder, "admin", "client.properties"))
	token := mustGet(os.ReadFile(filepath.Join(folder, "admin", "metrics-token")))(t)
	awaitNamesWithToken(t, "https://"+at[3]+"/metrics", strings.TrimSpace(string(token)))
	askAsStranger(t, at)
	for _, address := range at[:3] {
		expectNoMetadata(t, address, kgo.DialTLSConfig(skipVerification))
	}
	p.Send(syscall.SIGTERM)
	p.AwaitExit(0)
	expectPrivateFiles(t, folder)
}
