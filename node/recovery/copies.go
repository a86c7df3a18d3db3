package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/gregorbroker/gregor/controller"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// logCopy is the metadata log of one node.
type logCopy struct {
	*raftio.StoredLog
	folder string
	image  *image.Image // nil if err is set
	err    error
}

var errEmpty = errors.New("it has no metadata")

func (p *plan) readCopy(folder string) *logCopy {
	c := &logCopy{StoredLog: raftio.NewStoredLog(p.FS, folder), folder: folder}
	img, err := controller.Replay(c.Batches)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		c.err = errEmpty
	case err != nil:
		c.err = err
	case img.Features.MetadataVersion() > 0:
		c.image = img
	case c.Damage != nil:
		c.err = fmt.Errorf("%w: %w", errEmpty, c.Damage)
	default:
		c.err = errEmpty
	}
	return c
}

func (c *logCopy) end() ids.OffsetAndEpoch {
	return ids.OffsetAndEpoch{Offset: c.History.End, Epoch: c.History.Epochs[len(c.History.Epochs)-1].Epoch}
}

func (c *logCopy) contradicts(other *logCopy) bool {
	return c.History.Before(c.Committed).Contradicts(other.History.Before(other.Committed))
}

func (p *plan) readCopies() error {
	own := p.readCopy(p.ownFolder())
	if own.err == errEmpty { // an earlier run may have ended between its two renames
		if staged := p.readCopy(p.stagingFolder()); staged.err != errEmpty {
			own = staged
		}
	}
	if own.err != nil && !errors.Is(own.err, errEmpty) { // it may be the newest copy
		return fmt.Errorf("cannot read %s: %w: remove the cause, or move this directory away and use --from", own.folder, own.err)
	}
	p.copies = []*logCopy{own}
	for _, dir := range p.From {
		if p.isOfBackupCommand(dir) {
			return errors.New("--from: a backup of 'gregor backup' has no metadata log: name a node's directory or a copy of it, or start a new cluster and run 'gregor restore --from'")
		}
		dir = filepath.Clean(dir)
		folder := filepath.Join(dir, format.MetadataFolder)
		if isLog, _ := filepath.Match(format.MetadataFolder+"*", filepath.Base(dir)); isLog {
			dir, folder = filepath.Dir(dir), dir
		}
		if _, err := p.readMeta(dir); err != nil {
			return err
		}
		c := p.readCopy(folder)
		if c.err != nil {
			return fmt.Errorf("cannot use %s: %w", folder, c.err)
		}
		p.copies = append(p.copies, c)
	}
	return nil
}

// isOfBackupCommand reports whether a place is a URL or a folder that gregor backup has written, and no node's directory.
func (p *plan) isOfBackupCommand(place string) bool {
	has := func(name string) bool { _, err := p.FS.Stat(filepath.Join(place, name)); return err == nil }
	return !has(format.MetadataFolder) && (strings.Contains(place, "://") || has("gregor-backup") || has("progress.json.gz"))
}

// chooseSource takes the copy that would win an election. The node's own copy does not count if it has another history than
// the named ones: a controller that was formatted again may have the longer log.
func (p *plan) chooseSource() error {
	own, named := p.copies[0], p.copies[1:]
	var best *logCopy
	usesOwn := own.err == nil
	for i, c := range named {
		for _, other := range named[:i] {
			if c.contradicts(other) {
				return fmt.Errorf("%s and %s have different histories: name only copies of the history that the brokers have", other.folder, c.folder)
			}
		}
		if usesOwn = usesOwn && !own.contradicts(c); best == nil || best.end().Less(c.end()) {
			best = c
		}
	}
	if usesOwn && (best == nil || best.end().Less(own.end())) {
		best = own
	}
	if p.source = best; best == nil {
		return fmt.Errorf("%s has no metadata: name the metadata directory of a broker or a controller, or a copy of it, with --from", p.Config.MetadataDir)
	}
	return nil
}
