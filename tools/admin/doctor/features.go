package doctor

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/tools/admin"
)

const tooNewFix = "Before you switch a node, get a newer gregor or lower the level (kafka-features.sh downgrade). " +
	"Or copy the cluster with 'gregor mirror'"

// tooNewLevels describes the levels at which a node with this release cannot join. A newer broker at older levels is
// no problem.
func (v *visit) tooNewLevels(ctx context.Context) (problems []string, _ error) {
	resp, err := admin.Versions(ctx, v) // v.versions has version 0, which lacks the features
	if err != nil {
		return nil, err
	}
	for _, f := range resp.FinalizedFeatures {
		if problem := image.DescribeTooNew(f.Name, f.MaxVersionLevel); problem != "" {
			problems = append(problems, problem)
		}
	}
	return problems, kerr.ErrorForCode(resp.ErrorCode)
}

func (e *examination) featureLevels(ctx context.Context) {
	if problems, err := e.first.tooNewLevels(ctx); e.answered("feature levels", err) {
		for _, problem := range problems {
			e.add(FeatureTooNew, "cluster", problem, tooNewFix)
		}
	}
}
