package doctor

import (
	"github.com/gregorbroker/gregor/gregortest"
	"github.com/twmb/franz-go/pkg/kgo"
	"io/fs"
	"os"
	"path/filepath"
)

// unknownFolder starts a broker with the records of a partition that the metadata lacks.
func unknownFolder(p *examined) {
	dir := p.TempDir()
	p.start(gregortest.ClusterOptions{Dir: dir, Topics: []gregortest.Topic{{Name: "t"}}})
	p.produce(p.cl, "t", 1)
	p.must(p.c.Stop(1))
	p.must(filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Name() == "t-0" {
			err = os.CopyFS(filepath.Join(filepath.Dir(path), "unknown-0"), os.DirFS(path))
		}
		return err
	}))
	p.must(p.c.Restart(1))
	p.has("may be the last copy of records", DataSetAside)
}

// filesRemoved removes a segment of one partition and the folder of another one. No client uses them afterwards.
func filesRemoved(p *examined) {
	dir := p.TempDir()
	p.start(gregortest.ClusterOptions{Dir: dir, Topics: []gregortest.Topic{{Name: "t", Configs: map[string]string{"internal.segment.bytes": "100"}}, {Name: "u"}}})
	for _, topic := range []string{"t", "t", "t", "u"} {
		p.produce(p.cl, topic, 1)
	}
	p.must(p.c.Stop(1))
	logs := filepath.Join(dir, "node-1", "log-1")
	p.must(os.Remove(filepath.Join(logs, "t-0", "00000000000000000001.log")))
	p.must(os.RemoveAll(filepath.Join(logs, "u-0")))
	p.must(p.c.Restart(1))
	p.has("these are missing: offsets 1 to 1 of t-0", RecordsMissing)
	p.has("continued without offsets 0 to 0 of u-0", RecordsMissing)
}

func fileDamaged(p *examined) {
	dir := p.TempDir()
	p.start(gregortest.ClusterOptions{Dir: dir, Topics: []gregortest.Topic{{Name: "t", Configs: map[string]string{"internal.segment.bytes": "100"}}}})
	for range 3 {
		p.produce(p.cl, "t", 1)
	}
	p.must(p.c.Stop(1))
	name := filepath.Join(dir, "node-1", "log-1", "t-0", "00000000000000000001.log")
	b, err := os.ReadFile(name)
	p.must(err)
	b[len(b)-1] ^= 1
	p.must(os.WriteFile(name, b, 0o600))
	p.must(p.c.Restart(1))
	p.cl.AddConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(1)}})
	p.has("readers stop at offset 1 of t-0", RecordsDamaged)
}
