//go:build synctests

package integration

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

// A broker refuses a request with more than 1024 private tags. A mirror has one for each topic, and two for each
// partition that one of its four lanes writes.
func TestMirrorCopiesMoreTopicsThanARequestMayHaveTags(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const topics, partitions = 1030, 2
		old, standby := startSites(t, rig.Options{}, rig.Options{})
		var names []string
		var records []*kgo.Record
		var ends kadm.Offsets
		for i := range topics {
			names = append(names, fmt.Sprint("t", i))
			for p := range int32(partitions) {
				records = append(records, &kgo.Record{Topic: names[i], Partition: p})
				ends.AddOffset(names[i], p, 1, -1)
			}
		}
		created, err := old.Admin.CreateTopics(old.Ctx, partitions, 1, nil, names...)
		old.Must(errors.Join(err, created.Error()))
		old.Must(old.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(old.Ctx, records...).FirstErr())
		old.Await(func() error { return old.Admin.CommitAllOffsets(old.Ctx, "g", ends) })

		standby.follow("")
		standby.Until("each topic has a report without lag", func() bool {
			list, err := mirror.Status(standby.Ctx, standby.Client)
			complete := 0
			for _, s := range list {
				if s.State == mirror.Copying && s.LagRecords == 0 && s.LagSeconds >= 0 {
					complete++
				}
			}
			return err == nil && complete == topics
		})
		standby.Until("the group has all offsets", func() bool {
			found, err := standby.Admin.FetchOffsets(standby.Ctx, "g")
			return err == nil && len(found.Sorted()) == len(records)
		})

		deleted, err := old.Admin.DeleteRecords(old.Ctx, ends)
		old.Must(errors.Join(err, deleted.Error()))
		standby.Until("all log starts follow", func() bool {
			starts, err := standby.Admin.ListStartOffsets(standby.Ctx, names...)
			var sum int64
			starts.Each(func(o kadm.ListedOffset) { sum += o.Offset })
			return err == nil && sum == topics*partitions
		})
	})
}
