package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/storage/logdir"
)

// formatAtFirstStart formats the folders of a new node that has gregor.format.cluster.id.
//
// The folders get random directory ids, so a node whose disk was emptied never returns as the voter that it was.
// The first controller of controller.quorum.bootstrap.servers founds the quorum, if all others say that none exists.
func formatAtFirstStart(ctx context.Context, o Options) error {
	cfg := o.Config
	clusterID := cfg.Values.String(prop.GregorFormatClusterID)
	if clusterID == "" {
		return nil
	}
	auditFile := cfg.Values.String(prop.GregorAuditLogFile)
	if auditFile != "" {
		_ = os.MkdirAll(filepath.Dir(auditFile), 0o700) // opening the file reports the error
	}
	// The metadata folder comes first, so that a usual start does not wait here for another disk.
	for _, dir := range slices.Concat([]string{cfg.MetadataDir}, cfg.AllDirs()) {
		meta, err := logdir.ReadMeta(o.FS, dir)
		if err == nil && meta.ClusterID != clusterID {
			return fmt.Errorf("%s belongs to cluster %s, but gregor.format.cluster.id is %s: correct that key, or use another directory",
				dir, meta.ClusterID, clusterID)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	// A disk that is not mounted looks like a new one. Only a file elsewhere shows that the node has run before.
	if _, err := os.Stat(auditFile); err == nil {
		return fmt.Errorf("%s is not formatted, but this node has run before (%s exists): check log.dirs and the mount; "+
			"if the disk is lost, move that file away, and the node starts with an empty disk", cfg.MetadataDir, auditFile)
	}
	if err := checkOwnAddress(ctx, o); err != nil {
		return err
	}
	a := format.AtStart{Config: cfg, ClusterID: clusterID, Setting: prop.GregorFormatClusterID.Name(), Log: o.Log.Logger}
	if cfg.Controller {
		address := cfg.ControllerAdvertised[0].DialAddress()
		isOwn := func(other string) bool { return strings.EqualFold(other, address) }
		others := slices.DeleteFunc(slices.Clone(cfg.ControllerAddresses()), isOwn)
		a.Founder = slices.IndexFunc(cfg.ControllerAddresses(), isOwn) == 0
		a.Alone = len(others) == 0
		a.Ask = func(clusterID string, enough func([]format.QuorumView) bool) error {
			return AskControllers(ctx, o, clusterID, others, enough)
		}
	}
	return a.Run()
}
