package doctor

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/storage/logdir"
)

// disks is a check that reports the failed and the full log directories of one broker.
func (r *Report) disks(ctx context.Context, v *visit, broker int32) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{} // nil would ask for all partitions
	resp, err := ask[*kmsg.DescribeLogDirsResponse](ctx, v, req)
	if err != nil || resp.ErrorCode != 0 {
		return // for example, because the client is not allowed to describe the cluster
	}
	where := fmt.Sprintf("broker %d", broker)
	for _, d := range resp.Dirs {
		reserve := logdir.Reserve(d.TotalBytes)
		switch {
		case d.ErrorCode == kerr.KafkaStorageError.Code:
			r.add(where, fmt.Sprintf("its log directory %s has failed, and the replicas in it are offline", d.Dir), "Read the broker's log, repair or replace the disk, and restart the broker")
		case d.ErrorCode == 0 && d.TotalBytes > 0 && d.UsableBytes >= 0 && d.UsableBytes <= reserve+reserve/4:
			r.add(where, fmt.Sprintf("the disk of its log directory %s is full (%d of %d MiB are free), so the replicas in it take no records", d.Dir, d.UsableBytes>>20, d.TotalBytes>>20),
				"Delete topics or records, lower retention, or add space")
		}
	}
}
