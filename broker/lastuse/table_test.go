package lastuse

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

var orders = ids.TopicID{1}

// world is broker 1, which has registered at offset 5. Each delta adds 10 to the offset.
type world struct {
	*Table
	t   testing.TB
	img *image.Image
}

func newWorld(t testing.TB) *world {
	w := &world{t: t, img: image.NewDelta(image.Empty()).Apply(image.Provenance{Last: ids.OffsetAndEpoch{Offset: 10}})}
	w.Table = Start(1, -1, nil, w.img)
	w.replay(&records.TopicRecord{Name: "orders", TopicID: orders}, &records.PartitionRecord{TopicID: orders, Replicas: []ids.NodeID{1, 2}})
	return w
}

func (w *world) replay(list ...records.Record) {
	d := image.NewDelta(w.img)
	for _, r := range list {
		if err := d.Replay(r); err != nil {
			w.t.Fatal(err)
		}
	}
	w.img = d.Apply(image.Provenance{Last: ids.OffsetAndEpoch{Offset: w.img.Provenance.Last.Offset + 10}})
	w.Apply(d, w.img)
}

func (w *world) moveTo(replicas ...ids.NodeID) {
	change := new(records.PartitionChangeRecord)
	change.Default()
	change.TopicID, change.PartitionID, change.Replicas = orders, 0, replicas
	w.replay(change)
}

func (w *world) orders() extensions.TopicUses { return w.Report([]ids.TopicID{orders}).Topics[0] }

func TestOnlyTheLastSnapshotOfThePreviousRunLeavesNoGap(t *testing.T) {
	for name, c := range map[string]struct {
		final, previous, wantObserved int64
	}{
		"clean stop":                        {5, 5, 1000},
		"crash":                             {notFinal, -1, 0},
		"the last save has failed":          {notFinal, 5, 0},
		"the next run has crashed early":    {5, -1, 0},
		"other software has run in between": {5, 50, 0},
	} {
		w := newWorld(t)
		w.Advance(1000)
		w.Record(orders, extensions.ClientUse{User: "shop", Written: 7}, 300)
		want, s := w.orders(), w.Snapshot()
		s.FinalEpoch = c.final
		saved, err := Decode(s.Encode())
		if err != nil {
			t.Fatal(err)
		}
		w.Table = Start(1, c.previous, saved, w.img)
		want.ObservedMs, want.IsWhole = c.wantObserved, c.wantObserved > 0
		if got := w.orders(); !reflect.DeepEqual(got, want) || got.QuietMs != 300 {
			t.Errorf("%s: the topic is %+v, want %+v", name, got, want)
		}
	}
}

func TestObservationBeginsAgainWhenTheBrokersChange(t *testing.T) {
	w := newWorld(t)
	want := func(step string, observedMs int64, isWhole bool, brokers ...ids.NodeID) {
		t.Helper()
		if got := w.orders(); got.ObservedMs != observedMs || got.IsWhole != isWhole || !slices.Equal(got.Brokers, brokers) {
			t.Errorf("%s: %+v", step, got)
		}
	}
	w.Advance(100)
	w.moveTo(2, 1)
	want("another order", 100, true, 1, 2)
	w.moveTo(1, 2, 3)
	w.Advance(50)
	want("an added broker", 50, false, 1, 2, 3)
	saved := w.Snapshot()
	saved.FinalEpoch = 5
	w.moveTo(1, 3)
	w.Table = Start(1, 5, saved, w.img)
	w.Advance(10)
	want("a broker that has left while this one was stopped", 10, false, 1, 3)
	w.Table = Start(3, 5, nil, w.img)
	want("a broker without a file", 0, false, 1, 3)
	w.replay(&records.RemoveTopicRecord{TopicID: orders})
	if w.DropGone(w.img); len(w.Snapshot().Topics) > 0 {
		t.Error("a deleted topic is kept")
	}
}

func TestFileOfVersion1KeepsItsUsesAndItsObservation(t *testing.T) {
	const present = `{"broker":2,"from":10,"leftAt":-1},{"broker":1,"from":10,"leftAt":-1}`
	for name, c := range map[string]struct {
		gapAt      int64
		hosts      string
		observedMs int64
		isWhole    bool
	}{
		"complete":      {50, present, 900, true},
		"crash":         {400, present, 600, false},
		"former broker": {50, present + `,{"broker":3,"from":10,"leftAt":700}`, 300, false},
		"added replica": {50, strings.ReplaceAll(present, `"from":10`, `"from":-1`), 900, false},
	} {
		data := fmt.Appendf(nil, `{"version":1,"finalEpoch":5,"clockMs":1000,"offset":20,"observedAt":%d,"observedFrom":5,"topics":[`+
			`{"id":[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"knownAt":100,"usedAt":800,"hosts":[%s],`+
			`"clients":[{"user":"shop","clientId":"c","written":7}]}]}`, c.gapAt, c.hosts)
		saved, err := Decode(binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(data)))
		if err != nil {
			t.Fatal(err)
		}
		w := newWorld(t)
		w.Table = Start(1, 5, saved, w.img)
		want := extensions.TopicUses{ID: orders, ObservedMs: c.observedMs, IsWhole: c.isWhole, Brokers: []ids.NodeID{1, 2}, QuietMs: 200,
			Clients: []extensions.ClientUse{{User: "shop", ClientID: "c", Written: 7}}}
		if got := w.orders(); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestABackupIsShownButIsNoUse(t *testing.T) {
	w := newWorld(t)
	w.Record(orders, extensions.ClientUse{ClientID: "gregor-backup", Read: 1}, 0)
	if got := w.orders(); got.QuietMs != never || len(got.Clients) != 1 {
		t.Errorf("after a backup: %+v", got)
	}
	w.Record(orders, extensions.ClientUse{ClientID: "gregor-mirror", Written: 1}, 0)
	if got := w.orders(); got.QuietMs != 0 {
		t.Errorf("after a write of a mirror: %+v", got)
	}
}

func TestInventedClientIDsReplaceOnlyEachOther(t *testing.T) {
	w := newWorld(t)
	monthly := []extensions.ClientUse{{User: "shop", ClientID: "report", Read: 1}, {User: "audit", ClientID: "audit", Read: 2}}
	for _, use := range monthly {
		w.Record(orders, use, 0)
	}
	for i := range int64(200) {
		if i == 100 {
			saved, _ := Decode(w.Snapshot().Encode())
			w.Table = Start(1, -1, saved, w.img)
		}
		w.Record(orders, extensions.ClientUse{User: "shop", ClientID: fmt.Sprint("producer-", i), Written: 1000 + i}, 0)
	}
	got := w.orders()
	// Three entries are not those of producers, so the producers 0 to 138 are summed.
	for _, use := range append(monthly, extensions.ClientUse{User: "other", ClientID: "other", Written: 1138}) {
		if len(got.Clients) != maxClientsPerTopic || !slices.Contains(got.Clients, use) {
			t.Errorf("%v is not in %v", use, got.Clients)
		}
	}
	HideOthers(&got, "audit")
	if want := []extensions.ClientUse{{User: "other", ClientID: "other", Written: 1199, Read: 1}, monthly[1]}; !slices.Equal(got.Clients, want) || got.Hidden != 62 {
		t.Errorf("the user audit sees %+v", got)
	}
}

func TestAShortenedNameShowsNoClient(t *testing.T) {
	got := extensions.TopicUses{Clients: []extensions.ClientUse{{User: "CN=long*", ClientID: "of-another-user", Read: 1}}}
	if HideOthers(&got, "CN=long*"); !isOther(got.Clients[0]) {
		t.Errorf("the user sees %+v", got)
	}
}

func FuzzDecode(f *testing.F) {
	w := newWorld(f)
	valid := w.Snapshot().Encode()
	f.Add(valid)
	f.Add(valid[:3])
	f.Add(slices.Concat(valid[:len(valid)-1], []byte{^valid[len(valid)-1]}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if s, err := Decode(data); (err == nil) != slices.Equal(data, valid) {
			t.Errorf("%q is read as %v, %v", data, s, err)
		}
	})
}
