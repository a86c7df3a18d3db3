// Package recovery makes a stopped controller the only voter of a cluster that has lost its quorum.
//
// It replaces the node's metadata log by one snapshot, which continues the newest copy of the metadata that is left.
// The snapshot contains all readable records of that copy, because even the last ones may have been committed. It
// leaves out only an unfinished metadata transaction.
//
// The copy may still be outdated. The recovery therefore reuses no epoch, offset or producer id (counters.go), and
// relies on neither ISRs nor running reassignments (rewrite.go), nor on the retention of the topics (retention.go).
//
// Other packages take precautions too:
//   - A snapshot is never a reason to delete a replica.
//   - Old voters stop electing leaders when they see that epochs have jumped by 100,000 and offsets by a billion.
//   - A second recovered controller refuses its first start if a configured controller already leads a recovered
//     quorum. A recovered leader also looks for other leaders every 15 s, and reports them.
//   - If a reported log has later leader epochs than restored metadata, the controller raises the partition's epoch.
//     Logs with one replica are not reported, so their epochs may go back, as in Kafka. A later follower that cannot
//     pass such a place stops there, and logs the fix.
package recovery

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Options are the settings of Run.
type Options struct {
	FS     vfs.FS
	Config *config.Node
	// From are metadata directories of other nodes or of backups. Each has meta.properties and __cluster_metadata-0.
	From []string
	// Adopt are log directories of brokers. Their partitions are added to the metadata if it lacks them.
	Adopt []string
	// BrokersUpgraded says that the brokers which last ran Apache Kafka will start with gregor, or not at all.
	BrokersUpgraded bool
	// Ask asks each of the controllers once for its view of the quorum.
	Ask     func(clusterID string, addresses []string) ([]format.QuorumView, error)
	Execute bool // otherwise no file is changed, and the node may run
	Now     time.Time
}

// plan is what Run has read and decided.
type plan struct {
	Options
	clusterID string
	copies    []*logCopy // the node's own is the first
	source    *logCopy
	next      counters
	image     *image.Image // the recovered metadata
	views     []format.QuorumView

	adopted, ambiguous, unknown []string // topics
	unclean                     []string // topics that allowed unclean elections
	deleted                     []string // topics that can return
	moving                      []string // partitions
}

// Run prints the plan, and executes it if o.Execute is set. After an error or a crash it can be called again.
func Run(o Options, out io.Writer) error {
	p := &plan{Options: o}
	if o.Execute && !o.Config.Controller {
		return fmt.Errorf("node %d is not a controller: copy its %s and %s to a controller, and name the copy there with --from", o.Config.ID, logdir.MetaFile, format.MetadataFolder)
	}
	formatted, err := p.readIdentity()
	if err != nil {
		return err
	}
	if o.Execute && formatted {
		lock, err := p.lock()
		if err != nil {
			return err
		}
		defer lock.Close()
	}
	if err := p.readCopies(); err != nil {
		return err
	}
	err = p.chooseSource()
	if p.printCopies(out); err != nil {
		return err
	}
	if !o.Config.Controller {
		_, err := fmt.Fprintln(out, "\nThis node is not a controller. If its copy is the newest, give it to a controller with --from.")
		return err
	}
	if err := p.rewrite(); err != nil {
		return err
	}
	if p.views, err = o.Ask(p.clusterID, p.controllerAddresses()); err != nil {
		return err
	}
	if p.printPlan(out); !o.Execute {
		_, err := fmt.Fprintln(out, "\nNothing was changed. Stop all controllers, and add --execute to recover.")
		return err
	}
	if i := slices.IndexFunc(p.views, isOldController); i >= 0 {
		return fmt.Errorf("the controller at %s still answers, so nothing was changed: if the quorum is really lost, stop all its controllers first", p.views[i].Address)
	}
	if _, foreign := p.brokers(); len(foreign) > 0 && !o.BrokersUpgraded {
		return fmt.Errorf("nothing was changed, because these brokers last ran Apache Kafka: %s. They cannot compare logs, so their replicated "+
			"partitions would get no leader: install gregor on those that are left, and add --brokers-upgraded", strings.Join(foreign, ", "))
	}
	kept, err := p.install(formatted)
	if err != nil {
		return fmt.Errorf("the recovery is not complete: %w: remove the cause, and run the same command again", err)
	}
	p.printResult(out, kept)
	return nil
}

// isOldController is also true for a controller without a leader: it may get a majority at any time, or have the newest copy.
func isOldController(v format.QuorumView) bool { return v.Err == nil && v.Epoch > 0 }

// readIdentity checks that the node's directories belong to it, and reports whether the metadata directory is formatted.
func (p *plan) readIdentity() (formatted bool, err error) {
	for _, dir := range p.Config.AllDirs() {
		meta, err := p.readMeta(dir)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return false, err
		}
		if meta.HasNodeID && meta.NodeID != p.Config.ID {
			return false, fmt.Errorf("%s belongs to node %d, but node.id is %d: correct node.id, or use an empty directory and name this one with --from", dir, meta.NodeID, p.Config.ID)
		}
		formatted = formatted || dir == p.Config.MetadataDir
	}
	return formatted, nil
}

// readMeta reads meta.properties, and checks that all directories belong to one cluster.
func (p *plan) readMeta(dir string) (logdir.MetaProperties, error) {
	meta, err := logdir.ReadMeta(p.FS, dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = fmt.Errorf("%w: name a node's directory, or a copy that includes its %s", err, logdir.MetaFile)
	case err != nil:
	case p.clusterID == "":
		p.clusterID = meta.ClusterID
	case p.clusterID != meta.ClusterID:
		err = fmt.Errorf("%s belongs to cluster %s, not %s: use only directories of one cluster", dir, meta.ClusterID, p.clusterID)
	}
	return meta, err
}

func (p *plan) lock() (io.Closer, error) {
	lock, err := p.FS.Lock(filepath.Join(p.Config.MetadataDir, ".lock"))
	if errors.Is(err, vfs.ErrLocked) {
		err = fmt.Errorf("%s is locked by another process: stop the node first", p.Config.MetadataDir)
	}
	return lock, err
}

// controllerAddresses includes the voters of the copies, because the configuration may name only the new controllers.
func (p *plan) controllerAddresses() []string {
	all := p.Config.ControllerAddresses()
	for _, c := range p.copies {
		for _, v := range c.Voters.Voters() {
			for _, e := range v.Endpoints {
				if e.Name == p.Config.ControllerNames[0] {
					all = append(all, net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))))
				}
			}
		}
	}
	if p.source.Voters.Len() == 0 { // fixed voters are in the log only as registrations
		p.source.image.Cluster.EachController(func(c *image.Controller) bool {
			for _, e := range c.Endpoints {
				if e.Name == p.Config.ControllerNames[0] {
					all = append(all, net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))))
				}
			}
			return true
		})
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// keepsFixedVoters reports whether kraft.version stays 0. With other fixed voters, only a voter set in the log can exclude them.
func (p *plan) keepsFixedVoters() bool {
	fixed := p.Config.Voters
	return p.source.Voters.Len() == 0 && len(fixed) == 1 && ids.NodeID(fixed[0].ID) == p.Config.ID
}
