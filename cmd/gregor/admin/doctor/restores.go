package doctor

import (
	"context"
	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/twmb/franz-go/pkg/kmsg"
	"maps"
	"slices"
)

// restores is a check that reports the topics that gregor restore has not finished.
func (r *Report) restores(ctx context.Context, v *visit) {
	var names []string
	for _, t := range v.metadata.Topics {
		if len(t.Partitions) > 0 && t.Partitions[0].LeaderEpoch >= catalog.RestoreEpochMargin { // other topics need not be described
			names = append(names, *t.Topic)
		}
	}
	configs := r.configs(ctx, v, "restores", kmsg.ConfigResourceTypeTopic, names, slices.Collect(maps.Keys(admin.Restoring))...)
	for _, name := range names {
		if admin.IsRestoring(configs[name]) {
			r.add(RestoreUnfinished, "topic "+name, "it refuses producers, because its restore from a backup is not finished",
				"Wait for 'gregor restore --from', or run it again if it has ended")
		}
	}
}
