package commands

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
)

// startWithLetters starts a cluster whose store has a segment of orders for each of the letters a, b and c.
func startWithLetters(t *testing.T) tieredCluster {
	c := startTiered(t, t.TempDir(), rig.Options{Properties: rig.WithDefaults(nil, "gregor.remote.storage.orphan.age.ms", "1000")})
	for i, letter := range []string{"a", "b", "c"} {
		storeSegment(t, c.store, int64(i+1), ids.Offset(i), letter)
	}
	c.awaitTopic(ids.RemoteMetadataTopic)
	return c
}

// lose removes objects, and returns a function that writes them again.
func (c tieredCluster) lose(names ...string) (recover func()) {
	saved := map[string][]byte{}
	for _, name := range names {
		b, err := os.ReadFile(name)
		c.Must(err)
		c.Must(os.Remove(name))
		saved[name] = b
	}
	return func() {
		for name, b := range saved {
			c.Must(os.WriteFile(name, b, 0o600))
		}
	}
}

func TestRestoreAddsAFirstSegmentThatIsRepairedLater(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{".rsm-manifest", ".log", "invalid manifest"} {
		c := startWithLetters(t)
		name := c.object("orders", 0, strings.Replace(fault, "invalid ", "", 1))
		repair := c.lose(name)
		if fault == "invalid manifest" {
			c.Must(os.WriteFile(name, []byte("{"), 0o600))
		}
		c.run("restore STORE").want(1, `(?s)possible.*\n0 +0 +3 +2 .* 0-0\n`, `gap 0-0`)
		c.run("restore STORE --execute").want(1, `restored`, `gap 0-0`)
		c.Restart(1)
		c.await("topic describe orders", `\n0 +1 +1 +1 +0 +3 +3 `)
		c.run("restore STORE --execute").want(1, `exists`, `gap 0-0`)
		repair()
		c.run("restore STORE --execute").want(0, `restored`, ``)
		c.await("consume orders", "^a\nb\nc\n$")
	}
}

func TestRestoreReportsRecordsWithoutAManifest(t *testing.T) {
	t.Parallel()
	c := startWithLetters(t)
	records := c.object("orders", 2, ".log")
	repair := c.lose(c.object("orders", 0, "manifest"), c.object("orders", 1, "manifest"))
	c.lose(c.object("orders", 2, "manifest"))
	c.run("restore STORE --execute").want(1, `^$`, `topic orders with the id \S+ is left out`)
	repair()
	c.run("restore STORE").want(1, `possible`, `orders-0: the records from offset 2 on are left out, because \S+\.log has no manifest`)

	other := filepath.Join(filepath.Dir(records), "..", "1")
	c.Must(os.Mkdir(other, 0o700))
	c.Must(os.Rename(records, filepath.Join(other, filepath.Base(records))))
	c.run("restore STORE --execute").want(1, `orders +\S+ +2 +\S+ +restored`, `orders-1: the records from offset 2 on`)
	c.Must(os.RemoveAll(other))
	c.run("restore STORE --execute").want(0, `exists`, ``)
	c.run("restore STORE --partitions 3").want(1, `failed`, `only 2 of 3 partitions.*add-partitions`)
}

// The records of an aborted transaction are in the gap, and its marker is in the segment after it.
func TestRestoreRebuildsNoIndexesAfterAGap(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	old := startTiered(t, store, rig.Options{Topics: []rig.Topic{{Name: "orders", Partitions: 1,
		Configs: map[string]string{"remote.storage.enable": "true", "internal.segment.bytes": "700", "local.retention.bytes": "1"}}}})
	old.produce(0, 0, 1)
	old.transact(kgo.TryAbort, "aborted")
	old.await("topic describe orders", `\n0 +1 +1 +1 +0 +3 `) // the marker is written
	old.produce(0, 3, 5)
	old.await("topic describe orders", `\n0 +1 +1 +1 +0 +5 +4 `)
	old.Must(old.Close())
	c := startTiered(t, store, rig.Options{})
	c.awaitTopic(ids.RemoteMetadataTopic)
	repair := c.lose(c.object("orders", 1, ".log"), c.object("orders", 1, ".indexes"), c.object("orders", 1, "manifest"))
	c.lose(c.object("orders", 2, ".indexes"))
	c.run("restore STORE --execute --take-over").want(1, `restored`, `can be rebuilt when the gap before them is closed`)
	repair()
	c.run("restore STORE --execute").want(0, `restored`, `2 to 2 were rebuilt`)
	if got := c.read("orders", 2); got[1].Offset != 3 {
		t.Errorf("offset %d is committed: %.10s", got[1].Offset, got[1].Value)
	}
}

// In an exercise, the command reads a copy of the store. Brokers that have the original would take its topics from the cluster that runs.
func TestRestoreRefusesAStoreThatTheBrokersDoNotUse(t *testing.T) {
	t.Parallel()
	c := startWithLetters(t)
	duplicate, link := t.TempDir(), filepath.Join(t.TempDir(), "mount")
	c.Must(os.CopyFS(duplicate, os.DirFS(c.store)))
	c.run("restore --execute --take-over --store file://"+duplicate).want(1, `failed`, `broker 1 uses folder \S+, and not folder .*--same-store`)
	c.run("topic describe orders").want(1, ``, `UNKNOWN_TOPIC`)
	c.Must(os.Symlink(c.store, link))
	c.run("restore --execute --same-store --store file://"+link).want(0, `restored`, `Only the sizes.*--deep`)
	c.await("consume orders", "^a\nb\nc\n$")
}
