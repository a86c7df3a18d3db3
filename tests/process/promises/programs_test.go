package promises

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tests/rig/tempdir"
)

func TestMain(m *testing.M) {
	tempdir.AvoidFullDisk()
	defer node.Clean()
	m.Run()
}

// cluster is a broker and a controller in two processes, with everything turned on that has metrics.
type cluster struct {
	broker, controller *node.Server
	http               map[string]string // address by role
	logins             string            // address of the broker's listener with SASL
	tls                *tls.Config
}

// The subtests run in this order, because later ones change the cluster.
func TestReferenceOfARunningCluster(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	client := connect(t, c.broker.Addr())
	client.fillLogs()
	client.openTransaction(new(client.fill(c.logins)))
	t.Run("routes", c.testRoutes)
	t.Run("metrics", c.testMetrics)
	t.Run("json", c.testJSON)
	t.Run("exit codes", c.testExitCodes)
}

func startCluster(t *testing.T) *cluster {
	end := time.Now().AddDate(1, 0, 0) // doctor reports certificates that expire soon
	ca, err := certs.NewCAUntil("promises", nil, end)
	check(t, err)
	identity, err := ca.Issue("node", func(c *x509.Certificate) { c.NotBefore, c.NotAfter = time.Unix(0, 0), end })
	check(t, err)
	common, err := identity.Properties(t.TempDir(), "PEM")
	check(t, err)
	const plain = `org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="` + password + `" user_node="` + password + `";`
	maps.Copy(common, map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SSL:SSL,CONTROLLER:SASL_SSL",
		"sasl.enabled.mechanisms":        "SCRAM-SHA-256,PLAIN", "listener.name.sasl_plaintext.plain.sasl.jaas.config": plain,
		"sasl.mechanism.controller.protocol": "PLAIN", "listener.name.controller.sasl.enabled.mechanisms": "PLAIN", "listener.name.controller.plain.sasl.jaas.config": plain,
		"super.users": "User:ANONYMOUS;User:node", "connections.max.reauth.ms": "3600000", "connection.failed.authentication.delay.ms": "0",
		"gregor.remote.storage.url": "file://" + filepath.ToSlash(t.TempDir()), "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
	})
	collector := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(collector.Close)
	free := freeAddresses(t, 4)
	c := &cluster{http: map[string]string{"controller": free[0], "broker": free[1]}, logins: free[2], tls: ca.Client()}
	c.tls.ServerName = "127.0.0.1"
	software := node.Gregor(program(t))
	server := software.Server
	software.Server = func(config string, overrides ...string) *exec.Cmd {
		cmd := server(config, overrides...)
		cmd.Args = append(cmd.Args, "--log-format", "json")
		return cmd
	}
	start := func(place node.Place, more func(*node.Server) []string) *node.Server {
		p := securedProperties()
		maps.Copy(p, common)
		p["gregor.http.listener"] = c.http[place.Roles]
		p["gregor.http.allow.anonymous"] = "true"
		p["log.retention.check.interval.ms"] = "500"
		s, err := node.NewAt(software, place, p)
		check(t, err)
		t.Cleanup(s.Close)
		// Both nodes send to the audit topic, or doctor would report the entries that it lacks.
		check(t, s.Start(append(more(s), "gregor.audit.log.topic=audit", "gregor.audit.log.file="+filepath.Join(s.Dir(), "audit.log"))...))
		return s
	}
	c.controller = start(node.Place{ID: 2, Roles: "controller", TLS: c.tls}, func(*node.Server) []string { return nil })
	c.broker = start(node.Place{ID: 1, Roles: "broker", Controller: c.controller}, func(s *node.Server) []string {
		listeners := fmt.Sprintf("listeners=PLAINTEXT://%s,SASL_PLAINTEXT://%s,SSL://%s", s.Addr(), c.logins, free[3])
		return []string{listeners, "advertised." + listeners, "gregor.client.metrics.otlp.url=" + collector.URL}
	})
	return c
}

// dial opens a connection without a login: to the controller, or to the broker's listener with SASL.
func (c *cluster) dial(t *testing.T, role string) net.Conn {
	conn, err := net.Dial("tcp", map[string]string{"broker": c.logins, "controller": c.controller.Controller()}[role])
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	check(t, conn.SetDeadline(time.Now().Add(patience)))
	if role == "controller" {
		return tls.Client(conn, c.tls)
	}
	return conn
}

// exchange sends a request in a version that is not flexible, and returns the response.
func exchange(t *testing.T, conn net.Conn, req kmsg.Request) kmsg.Response {
	_, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	var size int32
	check(t, err, binary.Read(conn, binary.BigEndian, &size))
	body := make([]byte, size)
	_, err = io.ReadFull(conn, body)
	resp := req.ResponseKind()
	check(t, err, resp.ReadFrom(body[4:]))
	return resp
}

func get(t *testing.T, address, path string) (status int, body string) {
	resp, err := http.Get("http://" + address + path)
	check(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(t, err)
	return resp.StatusCode, string(text)
}

// inMonitor returns the first group of each match in the shipped code of the HTTP port.
func inMonitor(t *testing.T, pattern string) (found []string) {
	files, err := filepath.Glob("../../../node/monitor/*.go")
	check(t, err)
	for _, name := range files {
		source, err := os.ReadFile(name)
		check(t, err)
		for _, m := range regexp.MustCompile(pattern).FindAllSubmatch(source, -1) {
			if !strings.HasSuffix(name, "_test.go") {
				found = append(found, string(m[1]))
			}
		}
	}
	if len(found) == 0 {
		t.Fatalf("node/monitor has no %s", pattern)
	}
	return found
}

func (c *cluster) testRoutes(t *testing.T) {
	for _, route := range inMonitor(t, `\.Handle(?:Func)?\("([^"]+)"`) {
		if strings.HasPrefix(route, "GET /debug/pprof/") { // a profile takes at least a second
			route = "GET /debug/pprof/"
		}
		for role, address := range c.http {
			rig.Await(t, func() error {
				if status, body := get(t, address, strings.TrimPrefix(route, "GET ")); status != http.StatusOK {
					return fmt.Errorf("%s of the %s: %d %s", route, role, status, body)
				}
				return nil
			})
		}
	}
}
