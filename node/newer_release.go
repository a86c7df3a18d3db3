package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/node/toonew"
)

// CheckMetadata returns an error if the node's metadata does not fit this release or the configured quorum, and
// warnings if it cannot tell. It changes no file, so that a newer release finds the folder as it has left it.
func CheckMetadata(ctx context.Context, o Options) (warnings []string, _ error) {
	o = o.withDefaults()
	warnings, err := checkLevels(ctx, o)
	if err != nil {
		return nil, err
	}
	aboutVoters, err := checkStaticVoters(ctx, o)
	return append(warnings, aboutVoters...), err
}

// checkLevels returns an error if the node's metadata needs a newer release.
//
// The folder may be behind the cluster, which may have committed a level since, or lowered it. So checkLevels asks
// the controllers, but only after it has found something.
func checkLevels(ctx context.Context, o Options) (warnings []string, _ error) {
	dir := o.Config.MetadataDir
	found, err := toonew.Find(o.FS, dir, len(o.Config.Voters) == 1)
	if err != nil { // the quorum decides what damage means
		return []string{fmt.Sprintf("The feature levels in %s were not checked: %v", dir, err)}, nil
	}
	if found == nil || found.Bootstrap && !o.Config.Controller {
		return nil, nil
	}
	refusal := fmt.Errorf("cannot use %s: %w", dir, found.Err)
	if found.IsFinal() {
		return nil, refusal
	}
	if now := askFeatures(ctx, o); now.FinalizedFeaturesEpoch >= int64(found.Offset) {
		for _, f := range now.FinalizedFeatures {
			if err := image.CheckNotTooNew(f.Name, f.MaxVersionLevel); err != nil {
				return nil, fmt.Errorf("cannot use %s: %w", dir, err)
			}
		}
		return nil, nil
	}
	if found.Committed {
		return nil, refusal
	}
	return []string{fmt.Sprintf("%s: %s", dir, found)}, nil
}

// askFeatures returns the newest feature levels that a controller knows. Their epoch is an offset of the metadata
// log, or -1 if no controller answers.
func askFeatures(ctx context.Context, o Options) *kmsg.ApiVersionsResponse {
	newest := &kmsg.ApiVersionsResponse{FinalizedFeaturesEpoch: -1}
	n, err := securityOnly(o)
	if err != nil {
		return newest // the start and --check report this error
	}
	defer n.logins.close()
	addresses := o.Config.ControllerAddresses()
	answers := slices.Repeat([]*kmsg.ApiVersionsResponse{newest}, len(addresses))
	parallel.For(len(addresses), len(addresses), func(i int) {
		req := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "gregor", ClientSoftwareVersion: "1"}
		if resp, err := n.sendToController(ctx, addresses[i], req); err == nil {
			answers[i] = resp.(*kmsg.ApiVersionsResponse)
		}
	})
	for _, a := range answers {
		if a.ErrorCode == 0 && a.FinalizedFeaturesEpoch > newest.FinalizedFeaturesEpoch {
			newest = a
		}
	}
	return newest
}
