package nodes

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

func TestOnlyAWholeLateUploadIsExcused(t *testing.T) {
	seg := &catalog.Segment{ID: ids.UUID{1}, Last: 9, Broker: 1}
	seg.Partition.Topic = "t"
	started, finished := catalog.Started(seg), catalog.Updated(seg, catalog.CopyFinished, 1, 0)
	marked, deleted := catalog.Updated(seg, catalog.DeleteStarted, 2, 0), catalog.Updated(seg, catalog.DeleteFinished, 2, 0)
	for name, c := range map[string]struct {
		records                  []catalog.Record
		objects, logStart, wrong int
	}{
		"late":                   {[]catalog.Record{started, marked, deleted}, 3, 9, 0},
		"late, with its record":  {[]catalog.Record{started, marked, deleted, finished}, 3, 9, 0},
		"below the log start":    {[]catalog.Record{started, marked, deleted}, 3, 10, 3},
		"not whole":              {[]catalog.Record{started, marked, deleted}, 2, 9, 2},
		"finished in time":       {[]catalog.Record{started, finished, marked, deleted}, 3, 9, 3},
		"given up by its broker": {[]catalog.Record{started, catalog.Updated(seg, catalog.DeleteStarted, 1, 0), deleted}, 3, 9, 3},
		"still being deleted":    {[]catalog.Record{started, marked}, 3, 9, 4},
		"without any record":     {nil, 3, 0, 3},
	} {
		segments := remoteSegments{}
		for _, r := range c.records {
			segments.apply(r)
		}
		var keys []string
		for _, suffix := range []string{".rsm-manifest", ".indexes", ".log"}[:c.objects] {
			keys = append(keys, fmt.Sprintf("t/0/%020d-%v%s", seg.Start, seg.ID, suffix))
		}
		if wrong := compareStore(keys, segments, kadm.ListedOffsets{"t": {0: {Offset: int64(c.logStart)}}}); len(wrong) != c.wrong {
			t.Errorf("%s: got %v, want %d findings", name, wrong, c.wrong)
		}
	}
}
