package node

import (
	"path/filepath"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/broker/liveconfig"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// storedTLSConfig returns server.properties with the dynamic ssl.* keys in this node's copy of the metadata log,
// and the offset of the last change of these keys. It returns nil if there are none. The node needs them before it
// can connect to the quorum: the stores in server.properties may have expired, or may be deleted.
func storedTLSConfig(cfg *config.Node, fsys vfs.FS) (*configs.Values, ids.Offset) {
	img, last := readStoredConfig(cfg, fsys, isTLSKey)
	if last == ids.NoOffset {
		return nil, last
	}
	return withStoredConfig(cfg, img), last
}

// readStoredConfig returns an image with only the chosen dynamic keys of this node, from its copy of the metadata log,
// and the offset of their last change.
func readStoredConfig(cfg *config.Node, fsys vfs.FS, isChosen func(key string) bool) (*image.Image, ids.Offset) {
	changes, last, self := image.NewDelta(image.Empty()), ids.NoOffset, strconv.Itoa(int(cfg.ID))
	// An error is ignored: a crash may leave an incomplete last batch, and the quorum reports real damage when it opens the log.
	_ = raftio.ReadStored(fsys, filepath.Join(cfg.MetadataDir, format.MetadataFolder), func(b raftio.CommittedBatch) {
		for _, raw := range b.Records {
			rec, _, err := records.Parse(raw)
			c, ok := rec.(*records.ConfigRecord)
			isOwn := err == nil && ok && c.ResourceType == image.BrokerResource && c.ResourceName == self
			if isOwn && isChosen(c.Name) && changes.Replay(c) == nil {
				last = b.LastOffset
			}
		}
	})
	return changes.Apply(image.Provenance{}), last
}

func withStoredConfig(cfg *config.Node, img *image.Image) *configs.Values {
	stored := liveconfig.New(liveconfig.Options{Node: cfg.ID, Static: cfg.Values, ExpandPasswords: cfg.Providers.ExpandPasswords})
	stored.Update(img)
	return stored.Now()
}

func isTLSKey(name string) bool {
	return strings.HasPrefix(name, "ssl.") || strings.Contains(name, ".ssl.")
}
