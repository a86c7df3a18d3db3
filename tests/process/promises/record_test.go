package promises

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

var recordAs = flag.String("record", "", "add the data directories of this release to testdata/stored, under this `name`")

// recording is the file NAME.json beside the archive NAME.zip.
type recording struct {
	Clients contents
	// Answers is what the release that wrote the folder answered just before it ended.
	Answers []string
	// Audit is what its command `gregor audit verify` printed after that.
	Audit string `json:",omitempty"`
}

// storedProperties are set in the recorded node, and in the node that opens its folders.
var storedProperties = map[string]string{
	"offsets.topic.replication.factor": "1", "offsets.topic.num.partitions": "2",
	"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1", "transaction.state.log.num.partitions": "2",
	"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1", "share.coordinator.state.topic.num.partitions": "2",
	"group.initial.rebalance.delay.ms": "0", "auto.create.topics.enable": "false", "log.cleaner.backoff.ms": "50",
	"group.consumer.assignment.interval.ms": "0", "group.share.assignment.interval.ms": "0",
	// Members and their locks outlast a test on a busy machine.
	"group.consumer.session.timeout.ms": "1800000", "group.consumer.max.session.timeout.ms": "1800000",
	"group.share.session.timeout.ms": "1800000", "group.share.max.session.timeout.ms": "1800000",
	"group.share.record.lock.duration.ms": "1800000", "group.share.max.record.lock.duration.ms": "1800000",
	// The metadata has a snapshot and records after it.
	"metadata.log.max.record.bytes.between.snapshots": "3000",
}

// securedProperties adds logins on the listener SASL_PLAINTEXT and an authorizer to storedProperties.
// Clients of the listener PLAINTEXT are super users.
func securedProperties() map[string]string {
	p := maps.Clone(storedProperties)
	p["listener.security.protocol.map"] = "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"
	p["sasl.enabled.mechanisms"] = "SCRAM-SHA-256,SCRAM-SHA-512"
	for _, mechanism := range []string{"scram-sha-256", "scram-sha-512"} {
		p["listener.name.sasl_plaintext."+mechanism+".sasl.jaas.config"] = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
	}
	p["authorizer.class.name"], p["super.users"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "User:ANONYMOUS"
	p["delegation.token.secret.key"] = "test-token-key"
	// A login compares the expiry of a token with the system's clock, which the test cannot set.
	century := fmt.Sprint((100 * 365 * 24 * time.Hour).Milliseconds())
	p["delegation.token.expiry.time.ms"], p["delegation.token.max.lifetime.ms"] = century, century
	return p
}

// singleNodeProperties adds the addresses of the listeners and an audit log to securedProperties.
func singleNodeProperties(plain, logins, controller, auditLog string) map[string]string {
	p := securedProperties()
	p["listeners"] = fmt.Sprintf("PLAINTEXT://%s,SASL_PLAINTEXT://%s,CONTROLLER://%s", plain, logins, controller)
	p["advertised.listeners"], p["gregor.audit.log.file"] = p["listeners"], auditLog
	return p
}

func freeAddresses(t *testing.T, n int) (addresses []string) {
	ports, err := node.FreePorts(n)
	check(t, err)
	for _, port := range ports {
		addresses = append(addresses, fmt.Sprint("127.0.0.1:", port))
	}
	return addresses
}

func program(t *testing.T) string {
	path, err := node.Build()
	check(t, err)
	return path
}

// run runs a command that must succeed, and returns its output.
func run(t *testing.T, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command(program(t), args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("gregor %s: %v\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return string(out)
}

// runJSON runs a command that must succeed, and returns the objects that it prints.
func runJSON[T any](t *testing.T, args ...string) (objects []T) {
	t.Helper()
	for line := range strings.Lines(run(t, append(args, "-o", "json")...)) {
		var one T
		check(t, json.Unmarshal([]byte(line), &one))
		objects = append(objects, one)
	}
	return objects
}

// TestRecord is the recorder: make record-data NAME=v1.2. GREGOR_TEST_BINARY names another program than
// that of this source tree.
func TestRecord(t *testing.T) {
	if *recordAs == "" {
		t.Skip("needs -record")
	}
	for _, end := range []string{"stopped", "killed"} {
		t.Run(end, func(t *testing.T) { record(t, filepath.Join("testdata", "stored", *recordAs+"-"+end), end == "killed") })
	}
}

func record(t *testing.T, name string, kill bool) {
	if _, err := os.Stat(name + ".zip"); err == nil {
		t.Fatalf("%s.zip exists: a recording is never replaced, so choose another name", name)
	}
	s, err := node.Run(node.Gregor(program(t)), storedProperties)
	check(t, err)
	defer s.Close()
	c := connect(t, s.Addr())
	c.fillLogs()
	logins, auditLog := freeAddresses(t, 1)[0], filepath.Join(s.Dir(), "audit", "audit.log")
	var overrides []string
	if c.serves(kmsg.SASLAuthenticate) {
		check(t, os.Mkdir(filepath.Dir(auditLog), 0o700))
		for key, value := range singleNodeProperties(s.Addr(), logins, s.Controller(), auditLog) {
			overrides = append(overrides, key+"="+value)
		}
		overrides = append(overrides, "gregor.audit.log.max.bytes=6000") // the chain has several files
	}
	for key, value := range laterProperties(s.Dir()) {
		overrides = append(overrides, key+"="+value)
	}
	registry := freeAddresses(t, 1)[0]
	for key, value := range registryProperties(registry) {
		overrides = append(overrides, key+"="+value)
	}
	stop := func() {
		if code, err := s.Term(time.Minute); code != 0 || err != nil {
			t.Fatalf("exit code %d, %v\n%s", code, err, s.Output())
		}
	}
	stop()
	check(t, s.Start(overrides...))
	c = connect(t, s.Addr())
	c.registry = registry
	r := recording{Clients: c.fill(logins)}
	c.fillSchemas()
	c.fillReminders(r.Clients.Written)
	r.Clients.Safeguards = &safeguards{Deleted: c.fillDeleted(r.Clients.Written), Saved: c.fillBackup(s.Dir(), logins)}
	c.fillCrowd(r.Clients.Written)
	c.openTransaction(&r.Clients)
	r.Clients.Later = c.fillLaterKinds()
	r.Answers = c.describe(r.Clients, logins)
	if kill {
		check(t, s.Kill())
	} else {
		stop()
	}
	if r.Clients.Token != nil {
		r.Audit = verifyAudit(t, s.Dir())
	}
	text, err := json.MarshalIndent(r, "", " ")
	check(t, err, os.WriteFile(name+".zip", pack(t, s.Dir()), 0o644), os.WriteFile(name+".json", append(text, '\n'), 0o644))
}

func verifyAudit(t *testing.T, dir string) string {
	files, err := filepath.Glob(filepath.Join(dir, "audit", "audit.log*"))
	check(t, err)
	return run(t, append([]string{"audit", "verify"}, files...)...)
}

// pack returns an archive of the folders in dir. It has no owners or times, and no file may name dir.
func pack(t *testing.T, dir string) []byte {
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !strings.Contains(name, "/") {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		check(t, err)
		if bytes.Contains(content, []byte(filepath.Base(dir))) {
			return fmt.Errorf("%s contains a path of this machine", name)
		}
		f, err := w.Create(name)
		if err == nil {
			_, err = f.Write(content)
		}
		return err
	}), w.Close())
	return archive.Bytes()
}

// recordings returns the names of the recorded folders.
func recordings(t *testing.T) []string {
	names, err := filepath.Glob(filepath.Join("testdata", "stored", "*.zip"))
	if err != nil || len(names) == 0 {
		t.Fatal("testdata/stored has no archives", err)
	}
	for i := range names {
		names[i] = strings.TrimSuffix(names[i], ".zip")
	}
	return names
}

// unpack returns a temporary folder with the folders of a recording: data, and perhaps audit, store and backup.
func unpack(t *testing.T, name string) string {
	archive, err := zip.OpenReader(name + ".zip")
	check(t, err)
	defer archive.Close()
	dir := t.TempDir()
	check(t, os.CopyFS(dir, archive))
	return dir
}
