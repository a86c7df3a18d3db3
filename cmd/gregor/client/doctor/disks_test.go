package doctor

import (
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gregorbroker/gregor"
)

// unknownFolder starts a broker with the records of a partition that the metadata lacks.
func unknownFolder(p *examined) {
	dir := p.TempDir()
	p.start(gregor.ClusterOptions{Dir: dir, Topics: []gregor.Topic{{Name: "t"}}})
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
