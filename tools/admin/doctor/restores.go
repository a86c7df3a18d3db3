package doctor

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tools/admin"
)

// restores is a check that reports the topics that gregor restore has not finished.
func (e *examination) restores(ctx context.Context) {
	v := e.answering[0]
	var names []string
	for _, t := range v.metadata.Topics {
		if len(t.Partitions) > 0 && t.Partitions[0].LeaderEpoch >= catalog.RestoreEpochMargin { // other topics need not be described
			names = append(names, *t.Topic)
		}
	}
	keys := append(slices.Collect(maps.Keys(admin.Restoring)), prop.MaxMessageBytes.Name())
	configs := e.configs(ctx, v, "restores", kmsg.ConfigResourceTypeTopic, names, keys...)
	for _, name := range names {
		if admin.IsRestoring(configs[name]) {
			e.add(RestoreUnfinished, "topic "+name, "it refuses producers, because its restore from a backup is not finished",
				"Wait for 'gregor restore --from', or run it again if it has exited")
		}
	}
}
