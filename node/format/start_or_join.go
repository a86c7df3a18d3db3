package format

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// AtStart formats the empty directories of a node before it starts, and decides whether a controller founds a quorum or joins one.
type AtStart struct {
	Config *config.Node
	// ClusterID is the id that the directories must have, or "". Setting is the name under which the user sets it.
	ClusterID, Setting string
	DefaultID          string // applies if neither ClusterID nor a directory has an id; "" = the node is refused
	Alone              bool   // the configuration names no other controller than this node
	Founder            bool   // this node may found a dynamic quorum
	AllowOtherFiles    bool   // a directory counts as empty if it has no logs, as volumes often have other files
	// Ask asks the other controllers until `enough` returns true. If it is nil, the node does not wait for them.
	Ask   func(clusterID string, enough func([]QuorumView) bool) error
	Users [][2]string // names and passwords of the SCRAM users of a new cluster
	Log   *zap.Logger // nil = none
}

// QuorumView is what another controller knows of the quorum.
type QuorumView struct {
	Address string
	Epoch   int32      // 0 if the controller has never seen an election
	Leader  ids.NodeID // negative if it knows none
	Err     error
}

// Run formats the directories that are new or empty.
func (a AtStart) Run() error {
	a.Log = cmp.Or(a.Log, zap.NewNop())
	if err := RequireLogDirs(vfs.OS, a.Config); err != nil {
		return err
	}
	stored, hasMetadata, err := a.stored()
	if err != nil {
		return err
	}
	empty, err := emptyDirsOf(vfs.OS, a.Config, a.AllowOtherFiles)
	if len(empty) == 0 {
		return err
	}
	clusterID := cmp.Or(stored, a.ClusterID, a.DefaultID)
	if clusterID == "" {
		return fmt.Errorf("%s is not formatted: set %s to the id of the cluster that the node joins", a.Config.MetadataDir, a.Setting)
	}
	var voters []raft.Voter
	var scram []records.Record
	if a.Config.Controller && !hasMetadata {
		if scram, err = ConfiguredUser(a.Config, rand.Reader); err != nil {
			return err
		}
		for _, u := range a.Users {
			both, err := ScramUser(u[0], u[1], rand.Reader)
			if scram = append(scram, both...); err != nil {
				return fmt.Errorf("user %s: %w", u[0], err)
			}
		}
		if voters, err = a.firstVoters(clusterID, stored != ""); err != nil {
			return err
		}
	}
	a.Log.Info("Formatting empty directories", zap.Strings("dirs", empty), zap.String("cluster", clusterID), zap.Bool("founds_quorum", voters != nil))
	return Empty(vfs.OS, a.Config, clusterID, voters, scram...)
}

// stored returns the cluster id in the directories, or "", and whether the metadata directory is formatted.
func (a AtStart) stored() (clusterID string, hasMetadata bool, err error) {
	n := a.Config
	for _, dir := range n.AllDirs() {
		meta, err := logdir.ReadMeta(vfs.OS, dir)
		if dir == n.MetadataDir && !errors.Is(err, fs.ErrNotExist) {
			if hasMetadata = true; err != nil {
				return "", false, err
			}
		}
		if err == nil && a.ClusterID != "" && meta.ClusterID != a.ClusterID {
			return "", false, fmt.Errorf("%s belongs to cluster %s, not %s: correct %s, or use another directory", dir, meta.ClusterID, a.ClusterID, a.Setting)
		}
		clusterID = cmp.Or(clusterID, meta.ClusterID)
	}
	switch {
	case hasMetadata && a.Alone && len(n.Voters) == 0 && LacksMetadataLog(n.MetadataDir): // the log names the voters, so none would be elected
		err = fmt.Errorf("%s has lost its metadata log (%s): restore it with gregor quorum recover --from, or empty all directories", n.MetadataDir, MetadataFolder)
	case !hasMetadata && a.Alone && clusterID != "": // a new quorum would not know the topics, and the broker would set them aside
		err = fmt.Errorf("%s has no metadata log, but other directories of the node have data: restore it with gregor quorum recover --from, or empty all directories", n.MetadataDir)
	}
	return clusterID, hasMetadata, err
}

// reminderInterval is the time between two lines that say why the node waits.
const reminderInterval = 10 * time.Second

// firstVoters returns the voters for the empty metadata directory of a controller: itself if it founds a quorum, and otherwise
// none. It waits until the answers of the other controllers allow a safe choice.
func (a AtStart) firstVoters(clusterID string, hasData bool) ([]raft.Voter, error) {
	n := a.Config
	static := len(n.Voters) > 0
	founds := a.Founder && !hasData && !static
	if a.Alone && !static && !founds {
		return nil, fmt.Errorf("%s is empty, GREGOR_JOIN_ONLY is set, and no other controller is named: restore the volume, or remove the variable to begin a new cluster", n.MetadataDir)
	}
	if a.Ask != nil && !a.Alone && (founds || static) {
		var reminded time.Time
		err := a.Ask(clusterID, func(views []QuorumView) bool {
			founds = founds && !slices.ContainsFunc(views, hasSeenQuorum)
			reason := reasonToWait(views, n.ID, static, hasData)
			if reason != "" && time.Since(reminded) > reminderInterval {
				reminded = time.Now()
				level := zap.InfoLevel
				if slices.ContainsFunc(views, hasRefused) {
					level = zap.WarnLevel
				}
				a.Log.Log(level, "The metadata directory is empty; waiting before it is formatted", zap.String("reason", reason))
			}
			return reason == ""
		})
		if err != nil {
			return nil, err
		}
	}
	if !founds {
		return nil, nil
	}
	return Standalone(n, rand.Reader)
}

func hasRefused(v QuorumView) bool { return failure.IsRefusal(v.Err) }

func hasSeenQuorum(v QuorumView) bool { return v.Err == nil && v.Epoch > 0 }

// reasonToWait says why a controller must not format its empty metadata directory yet, or returns "".
//
// The founder of a dynamic quorum needs one controller that has seen a quorum, or the answers of all.
// A static voter has no directory id, so the others cannot tell that it has lost its log. If they or its other directories show an earlier quorum,
// it waits until they have a leader without its vote. Otherwise it cannot wait for those that do not answer, because at the first start none does.
func reasonToWait(views []QuorumView, self ids.NodeID, static, hasData bool) string {
	seen := hasData || slices.ContainsFunc(views, hasSeenQuorum)
	if static {
		if seen && !slices.ContainsFunc(views, func(v QuorumView) bool { return hasSeenQuorum(v) && v.Leader >= 0 && v.Leader != self }) {
			if i := slices.IndexFunc(views, hasRefused); i >= 0 {
				return fmt.Sprintf("controller %s: %v", views[i].Address, failure.WithFix(views[i].Err))
			}
			return "the other voters have no leader, and a vote of this node could elect one that is missing metadata: start the other controllers; if most are lost, run gregor quorum recover"
		}
		return ""
	}
	for _, v := range views {
		if v.Err != nil && !seen {
			return fmt.Sprintf("controller %s may have the cluster's metadata, and a new cluster needs the answers of all controllers: %v",
				v.Address, failure.WithFix(v.Err))
		}
	}
	return ""
}
