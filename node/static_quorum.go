package node

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/node/format"
)

// checkStaticVoters returns an error if a voter of a static quorum no longer has controller.quorum.voters. It would
// start as an observer and look healthy, so a rolling restart would end with no controller left.
func checkStaticVoters(ctx context.Context, o Options) (warnings []string, _ error) {
	cfg := o.Config
	if !cfg.Controller || len(cfg.Voters) > 0 {
		return nil, nil
	}
	log := raftio.NewStoredLog(o.FS, filepath.Join(cfg.MetadataDir, format.MetadataFolder))
	log.LatestSnapshotOnly = true
	for _, err := range log.Batches {
		if err != nil || log.KRaft.Version > 0 { // checkLevels reports the error
			return nil, nil
		}
	}
	if log.History.End == 0 || log.KRaft.Version > 0 || hasBecomeDynamic(ctx, o) {
		return nil, nil
	}
	if !slices.Contains(log.StaticVoters, cfg.ID) {
		return []string{fmt.Sprintf("%s belongs to a static quorum, so this controller cannot vote without "+
			"controller.quorum.voters: set that key, unless the node is meant to be an observer", cfg.MetadataDir)}, nil
	}
	return nil, fmt.Errorf("controller.quorum.voters is missing, but %s belongs to a static quorum of the controllers "+
		"%v, in which this node would no longer vote: restore that key, and remove it only after "+
		"'gregor cluster set-feature kraft.version=1'", cfg.MetadataDir, log.StaticVoters)
}

// hasBecomeDynamic asks the controllers, because the node may have been down during the upgrade of the quorum.
func hasBecomeDynamic(ctx context.Context, o Options) bool {
	return slices.ContainsFunc(askFeatures(ctx, o).FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == image.KRaftVersionFeature && f.MaxVersionLevel > 0
	})
}
