package clients

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// FeaturesNode returns a node that was formatted like a node of the oldest supported release: metadata
// version 3.3-IV3 and static voters. The node writes snapshots very often.
func FeaturesNode(sw node.Software) (*node.Server, error) {
	return node.NewAt(sw, node.Place{Static: true, Format: []string{"--release-version", "3.3-IV3"}},
		map[string]string{"metadata.log.max.record.bytes.between.snapshots": "300"})
}

// features is a node whose features change, and the transcript of these changes. Apache Kafka must
// give the same transcript; the tests in tests/interop check this.
type features struct {
	srv   *node.Server
	cl    *kgo.Client
	adm   *kadm.Client
	story []string
	ids   map[string]kadm.TopicID
	kept  string // the state that was last added to the transcript
}

// Upgrade types of UpdateFeatures.
const (
	up int8 = iota + 1
	safely
	unsafely
)

// Features raises the metadata version of a node from 3.3-IV3 to 4.3-IV0. The node must come from
// FeaturesNode. The returned transcript shows what each level adds, which updates are refused and
// which downgrades are possible. Then it shows all levels of the other features. In between, the node
// restarts from a snapshot and must keep everything. The node still runs when Features returns.
func Features(ctx context.Context, srv *node.Server) ([]string, error) {
	f := &features{srv: srv, ids: map[string]kadm.TopicID{}}
	defer func() {
		if f.cl != nil {
			f.cl.Close()
		}
	}()
	for _, step := range []func(context.Context) error{
		f.connect, f.begin, f.refusals, f.restart, f.climb, f.descend, f.top, f.others, f.kraft, f.restart,
	} {
		if err := step(ctx); err != nil {
			return f.story, fmt.Errorf("after %q: %w", strings.Join(f.story[max(0, len(f.story)-3):], "; "), err)
		}
	}
	return f.story, nil
}

func (f *features) say(format string, args ...any) {
	f.story = append(f.story, fmt.Sprintf(format, args...))
}

func (f *features) connect(context.Context) (err error) {
	if f.cl != nil {
		f.cl.Close()
	}
	f.cl, err = loopback.NewClient(kgo.SeedBrokers(f.srv.Addr()), kgo.MetadataMinAge(10*time.Millisecond))
	f.adm = kadm.NewClient(f.cl)
	return err
}

// change is a feature and its new level.
type change struct {
	feature string
	level   int16
}

func mv(level int) change { return change{image.MetadataVersionFeature, int16(level)} }

// metadataVersions matches the supported levels of metadata.version. The highest one depends on the
// release.
var metadataVersions = regexp.MustCompile(`versions 7-\d+`)

// update requests changes and returns the response.
func (f *features) update(ctx context.Context, kind int8, dry bool, changes ...change) (string, error) {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.ValidateOnly, req.TimeoutMillis = dry, 10_000
	for _, c := range changes {
		u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
		u.Feature, u.MaxVersionLevel, u.UpgradeType = c.feature, c.level, kind
		req.FeatureUpdates = append(req.FeatureUpdates, u)
	}
	resp, err := req.RequestWith(ctx, f.cl)
	if err != nil {
		return "", err
	}
	answer := code(resp.ErrorCode)
	if resp.ErrorMessage != nil && *resp.ErrorMessage != "" {
		answer += ": " + *resp.ErrorMessage
	}
	return metadataVersions.ReplaceAllString(answer, "versions 7-HIGHEST"), nil
}

// try calls update() and adds the result to the transcript, as one line.
func (f *features) try(ctx context.Context, kind int8, dry bool, changes ...change) error {
	answer, err := f.update(ctx, kind, dry, changes...)
	what := []string{"up", "safely down", "unsafely down"}[kind-1]
	for _, c := range changes {
		what += fmt.Sprintf(" %s=%d", c.feature, c.level)
	}
	if dry {
		what += " (dry)"
	}
	f.say("%s: %s", what, answer)
	return err
}

// levels returns the finalized levels in the response of a broker or controller.
func (f *features) levels(ctx context.Context, cl *kgo.Client) (string, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "features", "1"
	resp, err := cl.SeedBrokers()[0].Request(ctx, req)
	if err != nil {
		return "", err
	}
	var out []string
	for _, l := range resp.(*kmsg.ApiVersionsResponse).FinalizedFeatures {
		out = append(out, fmt.Sprintf("%s=%d", l.Name, l.MaxVersionLevel))
	}
	slices.Sort(out)
	return strings.Join(out, " "), nil
}

// settled waits until the node has the given finalized levels, and adds all its finalized levels to
// the transcript. Features at level 0 are not in the list of finalized levels.
func (f *features) settled(ctx context.Context, want ...change) error {
	got := ""
	err := rig.Poll(ctx, fmt.Sprint("levels ", want), func() (_ bool, err error) {
		got, err = f.levels(ctx, f.cl)
		return !slices.ContainsFunc(want, func(c change) bool {
			if c.level == 0 {
				return strings.Contains(got, c.feature+"=")
			}
			return !strings.Contains(got+" ", fmt.Sprintf("%s=%d ", c.feature, c.level))
		}), err
	})
	f.say("levels: %s", got)
	return err
}

// begin creates topics, records and settings that must exist until the end. It also tries to store a
// credential, which metadata version 3.3-IV3 does not support.
func (f *features) begin(ctx context.Context) error {
	if err := f.settled(ctx, mv(7)); err != nil {
		return err
	}
	if err := f.topic(ctx, "kept", 3, map[string]*string{"retention.ms": kmsg.StringPtr("86400000"), "cleanup.policy": kmsg.StringPtr("compact")}); err != nil {
		return err
	}
	var records []*kgo.Record
	for i := range 300 {
		records = append(records, &kgo.Record{Topic: "kept", Partition: int32(i % 3), Key: fmt.Append(nil, i), Value: fmt.Append(nil, "value ", i)})
	}
	if err := f.cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	os := kadm.Offsets{}
	os.AddOffset("kept", 1, 42, -1)
	if err := f.adm.CommitAllOffsets(ctx, "group", os); err != nil {
		return err
	}
	for broker, set := range map[string][2]string{"": {"log.retention.ms", "172800000"}, "1": {"min.insync.replicas", "1"}} {
		if err := (&Dirs{Client: f.cl}).config(ctx, broker, set[0], set[1]); err != nil {
			return err
		}
	}
	user := "alice"
	quotas, err := f.adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1024}},
	}})
	if err != nil || quotas[0].Err != nil {
		return errors.Join(err, quotas[0].Err)
	}
	if err := f.scram(ctx); err != nil {
		return err
	}
	return f.tell(ctx)
}

// topic creates a topic and stores its id.
func (f *features) topic(ctx context.Context, name string, partitions int32, configs map[string]*string) error {
	r, err := f.adm.CreateTopic(ctx, partitions, 1, configs, name)
	f.ids[name] = r.ID
	return err
}

// scram stores a credential. Metadata versions below 3.5-IV2 do not support credentials.
func (f *features) scram(ctx context.Context) error {
	set, err := f.adm.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})
	if err != nil {
		return err
	}
	answer := "ok"
	if r := set["alice"]; r.Err != nil {
		answer = fmt.Sprintf("%v: %s", r.Err, r.ErrMessage)
		var k *kerr.Error
		if errors.As(r.Err, &k) {
			answer = k.Message + ": " + r.ErrMessage
		}
	}
	f.say("a SCRAM credential: %s", answer)
	return nil
}

// refusals requests invalid updates at the first level. Updates with ValidateOnly change
// nothing.
func (f *features) refusals(ctx context.Context) error {
	for _, x := range []struct {
		kind    int8
		dry     bool
		changes []change
	}{
		{up, true, []change{mv(30)}},
		{up, false, []change{mv(6)}},
		{up, false, []change{mv(99)}},
		{up, false, []change{mv(-1)}},
		{safely, false, []change{mv(8)}},
		{unsafely, false, []change{mv(8)}},
		{safely, false, []change{mv(7)}},
		{up, true, []change{{image.GroupVersionFeature, 1}}},
		{up, false, []change{{image.TransactionVersionFeature, 2}}},
		{up, false, []change{{image.ELRVersionFeature, 1}}},
		{up, true, []change{mv(30), {image.ELRVersionFeature, 1}}},
		{up, true, []change{{image.KRaftVersionFeature, 1}}},
		{up, false, []change{{image.KRaftVersionFeature, 2}}},
		{up, false, []change{{"no.such.version", 1}}},
	} {
		if err := f.try(ctx, x.kind, x.dry, x.changes...); err != nil {
			return err
		}
	}
	return f.settled(ctx, mv(7))
}

// climb raises the metadata version level by level. At each level it creates a new topic.
func (f *features) climb(ctx context.Context) error {
	for level := 8; level <= 29; level++ {
		if err := f.raise(ctx, level); err != nil {
			return err
		}
		var err error
		switch level {
		case 10, 11: // the last level without credentials, and the first level with them
			if err = f.scram(ctx); err == nil {
				err = f.tell(ctx)
			}
		case 17: // from this level on, the broker must register its log directories without a restart
			if err = f.registered(ctx); err == nil {
				err = f.restart(ctx)
			}
		case 13, 24:
			err = f.restart(ctx)
		}
		if err != nil {
			return err
		}
	}
	return f.tell(ctx)
}

func (f *features) raise(ctx context.Context, level int) error {
	if err := f.try(ctx, up, false, mv(level)); err != nil {
		return err
	}
	if err := f.settled(ctx, mv(level)); err != nil {
		return err
	}
	return f.topic(ctx, fmt.Sprintf("at-%d", level), 2, map[string]*string{"segment.ms": kmsg.StringPtr(fmt.Sprint(100_000 + level))})
}

// registered waits until the latest registration of the broker in the metadata log has log
// directories. This registration must have the same broker epoch as the first registration of this
// process.
func (f *features) registered(ctx context.Context) error {
	var epochs []int64
	err := rig.Poll(ctx, "a registration with directories", func() (bool, error) {
		regs, err := registrations(f.srv)
		if err != nil || len(regs) == 0 {
			return false, err
		}
		last := regs[len(regs)-1]
		epochs = nil
		for _, r := range regs {
			if r.IncarnationID == last.IncarnationID {
				epochs = append(epochs, r.BrokerEpoch)
			}
		}
		return len(last.LogDirs) == 1, nil
	})
	f.say("the registration has directories, in the epoch it had: %v", len(epochs) > 1 && slices.Min(epochs) == slices.Max(epochs))
	return err
}

// registrations returns the registrations of broker 1 in the metadata log, oldest first.
func registrations(srv *node.Server) (out []*records.RegisterBrokerRecord, err error) {
	log, err := srv.MetadataLog()
	if err != nil {
		return nil, err
	}
	var at []int64
	for base := range log {
		at = append(at, base)
	}
	slices.Sort(at)
	for _, base := range at {
		v := batch.View(log[base])
		if v.IsControl() {
			continue
		}
		recs, err := v.Records(nil, 1<<20)
		if err != nil {
			return nil, err
		}
		for _, r := range recs {
			rec, _, err := records.Parse(r.Value)
			if err != nil {
				return nil, err
			}
			if reg, ok := rec.(*records.RegisterBrokerRecord); ok && reg.BrokerID == ids.NodeID(srv.ID()) {
				out = append(out, reg)
			}
		}
	}
	return out, nil
}

// descend lowers the metadata version to level 23, the lowest level at which no metadata is lost.
func (f *features) descend(ctx context.Context) error {
	for _, x := range []struct {
		kind int8
		dry  bool
		to   int
	}{{up, false, 23}, {safely, true, 23}, {safely, true, 22}, {safely, false, 22}, {unsafely, true, 22}, {unsafely, false, 22}, {unsafely, false, 7}, {safely, false, 28}, {unsafely, false, 25}, {safely, false, 23}} {
		if err := f.try(ctx, x.kind, x.dry, mv(x.to)); err != nil {
			return err
		}
	}
	if err := f.settled(ctx, mv(23)); err != nil {
		return err
	}
	if err := f.topic(ctx, "down-at-23", 2, nil); err != nil {
		return err
	}
	if err := f.restart(ctx); err != nil {
		return err
	}
	return f.try(ctx, safely, false, mv(22))
}

// top raises the metadata version to 4.3-IV0, which cannot be lowered.
func (f *features) top(ctx context.Context) error {
	if err := f.raise(ctx, 30); err != nil {
		return err
	}
	for _, kind := range []int8{safely, unsafely} {
		for _, dry := range []bool{true, false} {
			if err := f.try(ctx, kind, dry, mv(29)); err != nil {
				return err
			}
		}
	}
	return f.try(ctx, safely, false, mv(30))
}

// others() raises and lowers all features except metadata.version.
func (f *features) others(ctx context.Context) error {
	all := []change{{image.GroupVersionFeature, 1}, {image.ShareVersionFeature, 1}, {image.StreamsVersionFeature, 1}, {image.TransactionVersionFeature, 2}, {image.ELRVersionFeature, 1}}
	for _, dry := range []bool{true, false} {
		if err := f.try(ctx, up, dry, all...); err != nil {
			return err
		}
	}
	if err := f.settled(ctx, all...); err != nil {
		return err
	}
	for _, x := range []struct {
		kind int8
		dry  bool
		change
	}{
		{up, false, change{image.TransactionVersionFeature, 1}},
		{safely, true, change{image.TransactionVersionFeature, 1}},
		{safely, false, change{image.TransactionVersionFeature, 1}},
		{unsafely, false, change{image.TransactionVersionFeature, 0}},
		{safely, false, change{image.ShareVersionFeature, 0}},
		{safely, false, change{image.ELRVersionFeature, 0}},
		{safely, false, change{image.StreamsVersionFeature, 2}},
	} {
		if err := f.try(ctx, x.kind, x.dry, x.change); err != nil {
			return err
		}
	}
	if err := f.settled(ctx, change{image.GroupVersionFeature, 1}, change{image.StreamsVersionFeature, 1}, change{image.ELRVersionFeature, 0}, mv(30)); err != nil {
		return err
	}
	return f.tell(ctx)
}

// kraft raises kraft.version, which moves the static voter into the log.
func (f *features) kraft(ctx context.Context) error {
	v1 := change{image.KRaftVersionFeature, 1}
	for _, dry := range []bool{true, false} {
		if err := f.try(ctx, up, dry, v1); err != nil {
			return err
		}
	}
	if err := f.settled(ctx, v1); err != nil {
		return err
	}
	for _, kind := range []int8{up, safely, unsafely} {
		if err := f.try(ctx, kind, false, change{image.KRaftVersionFeature, 0}); err != nil {
			return err
		}
	}
	if err := f.try(ctx, up, false, v1); err != nil {
		return err
	}
	cl, err := loopback.NewClient(kgo.SeedBrokers(f.srv.Controller()))
	if err != nil {
		return err
	}
	defer cl.Close()
	got, err := f.levels(ctx, cl)
	f.say("the controller's levels: %s", got)
	return err
}

// restart waits for a new snapshot, restarts the node cleanly, and checks that its state
// is the same.
func (f *features) restart(ctx context.Context) error {
	err := rig.Poll(ctx, "a snapshot", func() (bool, error) {
		files, err := filepath.Glob(filepath.Join(f.srv.MetadataDir(), "*.checkpoint"))
		return slices.ContainsFunc(files, func(p string) bool { return filepath.Base(p) > "00000000000000000001" }), err
	})
	if err != nil {
		return err
	}
	if _, err := f.srv.Term(time.Minute); err != nil {
		return err
	}
	if err := f.srv.Start(); err != nil {
		return err
	}
	if err := f.connect(ctx); err != nil {
		return err
	}
	before, now := f.topics()+f.kept[strings.Index(f.kept, "\n"):], ""
	err = rig.Poll(ctx, "what was there", func() (ok bool, err error) {
		if now, err = f.state(ctx); err != nil {
			now = "unknown: " + err.Error()
		}
		return now == before, nil
	})
	f.say("started again, everything is there: %v", err == nil)
	if err != nil {
		return fmt.Errorf("%w: it was\n%s\nand is\n%s", err, before, now)
	}
	return nil
}

// topics returns the created topics with their ids.
func (f *features) topics() string {
	var names []string
	for name, id := range f.ids {
		names = append(names, fmt.Sprintf("%s %v", name, id))
	}
	slices.Sort(names)
	return "topics: " + strings.Join(names, ", ")
}
