package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/security/principal"
)

func written(t *testing.T, n int) []byte {
	t.Helper()
	var c Chain
	var log []byte
	for range n {
		e := NewEntry(Denied, &authz.Client{Principal: principal.Anonymous}, &frame.Header{Key: apikey.Fetch})
		var err error
		if log, err = c.Append(log, e); err != nil {
			t.Fatal(err)
		}
	}
	return log
}

func TestVerifyFindsEveryChange(t *testing.T) {
	log := written(t, 5)
	end, length, err := Verify(bytes.NewReader(log))
	if err != nil || end.Sequence != 5 || length != int64(len(log)) {
		t.Fatal(end, length, err)
	}
	lines := bytes.SplitAfter(log, []byte("\n"))
	for i := range 4 { // the hash of each line is stored in the next line, so a change of the last line cannot be detected
		for name, changed := range map[string][][]byte{
			"changed":  {bytes.Replace(lines[i], []byte("ANONYMOUS"), []byte("alice"), 1)},
			"inserted": {lines[i], lines[i]},
			"removed":  {},
		} {
			if i == 0 && name == "removed" {
				continue // the beginning of a log may be archived
			}
			damaged := bytes.Join(append(append(lines[:i:i], changed...), lines[i+1:]...), nil)
			if _, _, err := Verify(bytes.NewReader(damaged)); !errors.Is(err, ErrBroken) {
				t.Errorf("line %d %s: %v", i+1, name, err)
			}
		}
	}
	cut, length, err := Verify(bytes.NewReader(log[:len(log)-1]))
	if err != nil || cut.Sequence != 4 || length != int64(len(log)-len(lines[4])) {
		t.Errorf("an incomplete last line: %v, %d bytes, %v", cut, length, err)
	}
}

// TestVerifyAcceptsOldFiles: this file was written before the entries had the field "allowed".
func TestVerifyAcceptsOldFiles(t *testing.T) {
	const old = `{"seq":1,"time":"2026-12-20T10:00:00.000Z","node":1,"event":"change","principal":"User:alice","host":"127.0.0.1","request":"CreateTopics","changes":[{"record":"TopicRecord","new":{"topic":"t"}}],"previous":""}
{"seq":2,"time":"2026-12-20T10:00:01.000Z","node":1,"event":"login","principal":"User:bob","host":"127.0.0.1","listener":"CLIENTS","mechanism":"PLAIN","previous":"5fe2e9171e0a3b9c1dc3e181ebcced8789977e2db2f8dc541ebab6b2d1d309b3"}
`
	if end, _, err := Verify(strings.NewReader(old)); end.Sequence != 2 || err != nil {
		t.Error(end, err)
	}
}

// TestVerifyTopic: a topic contains the entries of several nodes. A node that was killed sends its
// last entries again after the restart.
func TestVerifyTopic(t *testing.T) {
	lines := bytes.Split(bytes.TrimSpace(written(t, 5)), []byte("\n"))
	other := bytes.Replace(lines[0], []byte(`"node":0`), []byte(`"node":2`), 1)
	for name, tt := range map[string]struct {
		records [][]byte
		files   int // number of files in the topic; 0 if the records must be refused
	}{
		"one node":   {lines, 1},
		"two nodes":  {[][]byte{lines[0], other, lines[1]}, 2},
		"sent again": {[][]byte{lines[0], lines[1], lines[2], lines[1], lines[2], lines[3]}, 1},
		"a new file": {[][]byte{lines[0], lines[1], bytes.Replace(lines[0], []byte("ANONYMOUS"), []byte("alice"), 1)}, 2},
		"removed":    {[][]byte{lines[0], lines[2]}, 0},
		"changed":    {[][]byte{lines[0], bytes.Replace(lines[1], []byte("ANONYMOUS"), []byte("alice"), 1), lines[2]}, 0},
		"inserted":   {[][]byte{lines[0], lines[1], bytes.Replace(lines[1], []byte("ANONYMOUS"), []byte("alice"), 1)}, 0},
		"no entry":   {[][]byte{[]byte("x")}, 0},
	} {
		var topic Topic
		var err error
		for _, r := range tt.records {
			err = errors.Join(err, topic.Add(r))
		}
		if (err == nil) != (tt.files > 0) || err == nil && len(topic.Chains) != tt.files || err != nil && !errors.Is(err, ErrBroken) {
			t.Errorf("%s: %d files, %v", name, len(topic.Chains), err)
		}
	}
}

func FuzzVerify(f *testing.F) {
	f.Add([]byte("{\"seq\":1}\n{}\n"))
	f.Fuzz(func(t *testing.T, log []byte) {
		if _, length, _ := Verify(bytes.NewReader(log)); length > int64(len(log)) {
			t.Fatal(length)
		}
	})
}

// TestNoSecrets: the log contains neither passwords nor keys. For all other settings, the log contains
// the old and the new values.
func TestNoSecrets(t *testing.T) {
	value := func(s string) *string { return &s }
	config := func(name, v string) records.Record {
		return &records.ConfigRecord{ResourceType: image.BrokerResource, ResourceName: "1", Name: name, Value: value(v)}
	}
	delta := image.NewDelta(image.Empty())
	for _, r := range []records.Record{config("log.retention.ms", "111"), config("ssl.key.password", "hunter1")} {
		if err := delta.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	var recs []records.Versioned
	for _, r := range []records.Record{config("log.retention.ms", "222"), config("ssl.key.password", "hunter2"), config("listener.name.x.ssl.keystore.password", "hunter3"),
		config("my.plugin.key", "hunter4"), &records.UserScramCredentialRecord{Name: "alice", Mechanism: 1, Salt: []byte("hunter5"), StoredKey: []byte("hunter5"), ServerKey: []byte("hunter5"), Iterations: 4096}} {
		recs = append(recs, records.Versioned{Record: r})
	}
	text, err := json.Marshal(Changes(delta.Apply(image.Provenance{}), recs))
	if err != nil {
		t.Fatal(err)
	}
	for _, secret := range []string{"hunter", "aHVudGVy"} { // as text, and in base64
		if strings.Contains(string(text), secret) {
			t.Errorf("a secret is in %s", text)
		}
	}
	for _, want := range []string{"111", "222", "alice", "4096"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("%s is not in %s", want, text)
		}
	}
}
