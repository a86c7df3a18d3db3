package node

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// foreignLog writes a metadata log as Apache Kafka leaves it: without a high watermark.
type foreignLog struct {
	t      *testing.T
	disk   *vfs.Mem
	bytes  []byte
	next   ids.Offset
	epoch  ids.LeaderEpoch
	timeMs int64
}

const foreignFolder = "/data/__cluster_metadata-0/"

var noOp = records.Append(nil, &records.NoOpRecord{}, 0)

func levelRecord(name string, level int16) []byte {
	return records.Append(nil, &records.FeatureLevelRecord{Name: name, FeatureLevel: level}, 0)
}

func newForeignLog(t *testing.T) *foreignLog { return &foreignLog{t: t, disk: formatted(t)} }

func (l *foreignLog) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *foreignLog) append(control bool, fill func(*batch.Builder)) *foreignLog {
	b := batch.NewBuilder(batch.Options{BaseOffset: l.next, LeaderEpoch: l.epoch, Control: control})
	fill(b)
	v, err := b.Bytes()
	l.must(err)
	l.bytes, l.next = append(l.bytes, v...), v.NextOffset()
	return l
}

func (l *foreignLog) elect(voters int) *foreignLog {
	l.epoch++
	change := &batch.LeaderChange{LeaderID: 1, Voters: make([]batch.Voter, voters)}
	return l.append(true, func(b *batch.Builder) {
		b.AppendControl(l.timeMs, batch.ControlLeaderChange, change.AppendTo(nil, 0))
	})
}

func (l *foreignLog) found(voters int) *foreignLog {
	return l.elect(voters).add(levelRecord("metadata.version", 33))
}

func (l *foreignLog) add(values ...[]byte) *foreignLog {
	for _, value := range values {
		l.append(false, func(b *batch.Builder) { b.Append(l.timeMs, nil, value, nil) })
	}
	return l
}

func (l *foreignLog) checkpoint(name string, values ...[]byte) {
	l.must(raftio.WriteSnapshotFile(raftio.SnapshotOptions{FS: l.disk, Path: name}, slices.Values(values)))
}

func (l *foreignLog) snapshot(values ...[]byte) {
	l.checkpoint(foreignFolder+raftio.SnapshotName(ids.OffsetAndEpoch{Offset: l.next, Epoch: l.epoch}), values...)
}

// options stores the log, and returns the options of a node on its disk.
func (l *foreignLog) options(extra ...string) Options {
	f, err := l.disk.OpenFile(foreignFolder+"00000000000000000000.log", os.O_RDWR|os.O_CREATE)
	l.must(err)
	_, err = f.WriteAt(l.bytes, 0)
	l.must(errors.Join(err, f.Close()))
	return Options{Config: load(l.t, noEnvironment, extra...), FS: l.disk}
}

func (l *foreignLog) contents(name string) string {
	data, _ := vfs.ReadFile(l.disk, name, 1<<20) // a name is either a file or a folder
	entries, _ := l.disk.ReadDir(name)
	all := name + string(data)
	for _, e := range entries {
		all += l.contents(name + "/" + e.Name)
	}
	return all
}

var (
	newMetadata, oldMetadata = levelRecord("metadata.version", 99), levelRecord("metadata.version", 33)
	newShare, oldShare       = levelRecord("share.version", 9), levelRecord("share.version", 1)
)

func TestNewerFolderIsRefusedUnchanged(t *testing.T) {
	for name, c := range map[string]struct {
		want  string
		write func(*foreignLog)
	}{
		"formatted": {"gregor format", func(l *foreignLog) { l.checkpoint("/data/bootstrap.checkpoint", newMetadata) }},
		"KIP-1170":  {"gregor format", func(l *foreignLog) { l.snapshot(newMetadata) }},
		"founded":   {"metadata.version 99", func(l *foreignLog) { l.elect(3).add(newMetadata) }},
		"raised":    {"metadata.version 99", func(l *foreignLog) { l.found(1).add(newMetadata) }},
		"lowered":   {"written a snapshot", func(l *foreignLog) { l.found(1).add(newMetadata, oldMetadata) }},
		"snapshot":  {"share.version 9", func(l *foreignLog) { l.found(3).snapshot(oldMetadata, newShare) }},
		"epoch":     {"share.version 9", func(l *foreignLog) { l.found(3).add(newShare).elect(3).add(noOp) }},
		"feature":   {"x.version 1", func(l *foreignLog) { l.found(1).add(levelRecord("x.version", 1)) }},
		"type":      {"type 99: use a newer", func(l *foreignLog) { l.found(1).add([]byte{1, 99, 0, 0}) }},
		"version":   {"version 7: use a newer", func(l *foreignLog) { l.found(1).add(noOp, []byte{1, noOp[1], 7, 0}) }},
		"long ago, and a torn tail": {"share.version 9", func(l *foreignLog) {
			l.found(3).add(newShare).timeMs += 60_000
			l.bytes = append(l.add(noOp).bytes, "torn"...)
		}},
		"quorum": {"kraft.version 9", func(l *foreignLog) {
			l.found(1).append(true, func(b *batch.Builder) {
				b.AppendControl(0, batch.ControlKRaftVersion, (&batch.KRaftVersion{KRaftVersion: 9}).AppendTo(nil, 0))
			})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newForeignLog(t)
			c.write(l)
			o := l.options()
			before := l.contents("/data")
			n, err := Start(t.Context(), o)
			if err == nil {
				n.Kill()
			}
			if changed := l.contents("/data") != before; changed || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("changed: %v; error: %v, want %s", changed, err, c.want)
			}
		})
	}
}

func TestNewerLevelsWithoutEffectAllowAStart(t *testing.T) {
	for name, write := range map[string]func(*foreignLog){
		"lowered":       func(l *foreignLog) { l.found(1).add(newShare, oldShare) },
		"disabled":      func(l *foreignLog) { l.found(1).add(levelRecord("x.version", 1), levelRecord("x.version", 0)) },
		"old bootstrap": func(l *foreignLog) { l.found(1).checkpoint("/data/bootstrap.checkpoint", newMetadata) },
		"torn": func(l *foreignLog) {
			l.found(1).add(newMetadata)
			l.bytes = l.bytes[:len(l.bytes)-1]
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newForeignLog(t)
			write(l)
			mustStart(t, l.options())
		})
	}
}

func TestNewerRecordThatMayBeUncommittedIsOnlyAWarning(t *testing.T) {
	for _, value := range [][]byte{newMetadata, newShare, {1, 99, 0, 0}} {
		l := newForeignLog(t).found(3).add(value, noOp)
		l.timeMs += 60_000
		if warnings, err := CheckMetadata(t.Context(), l.elect(3).options()); err != nil || len(warnings) != 1 {
			t.Errorf("%q: %v, %v", value, warnings, err)
		}
	}
}

func TestNewerLevelIsComparedWithTheControllers(t *testing.T) {
	raised := func(voters int) *foreignLog { return newForeignLog(t).found(voters).add(newShare) }
	o := raised(3).options("process.roles=controller", "listeners=CONTROLLER://127.0.0.1:0")
	controller, err := Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer controller.Kill()
	address := addr(o.Config.ControllerAdvertised[0])
	setLevel := func(validateOnly bool) {
		req := &kmsg.UpdateFeaturesRequest{Version: 2, TimeoutMillis: 60_000, ValidateOnly: validateOnly,
			FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "share.version", UpgradeType: 2}}}
		for {
			resp, err := controller.(*Node).sendToController(t.Context(), address, req)
			if err == nil && resp.(*kmsg.UpdateFeaturesResponse).ErrorCode != kerr.NotController.Code {
				return
			}
		}
	}
	bootstrap := "controller.quorum.bootstrap.servers=" + address
	setLevel(true) // waits until the controller is active
	if _, err := CheckMetadata(t.Context(), raised(3).options(bootstrap)); err == nil {
		t.Error("the cluster has committed the level, but the folder is accepted")
	}
	setLevel(false)
	if warnings, err := CheckMetadata(t.Context(), raised(1).options(bootstrap)); err != nil || warnings != nil {
		t.Errorf("the cluster has lowered the level: %v, %v", warnings, err)
	}
}
