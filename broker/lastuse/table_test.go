package lastuse

import (
	"fmt"
	"reflect"
	"slices"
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
	w.Table = Start(Run{Broker: 1, Epoch: 5, PreviousEpoch: -1}, nil, w.img)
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
		wantFrom                      ids.Offset
	}{
		"clean stop":                        {5, 5, 1000, 5},
		"crash":                             {notFinal, -1, 0, 99},
		"the last save has failed":          {notFinal, 5, 0, 99},
		"the next run has crashed early":    {5, -1, 0, 99},
		"other software has run in between": {5, 50, 0, 99},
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
		w.Table = Start(Run{Broker: 1, Epoch: 99, PreviousEpoch: c.previous}, saved, w.img)
		if got := w.Report(nil); got.ObservedMs != c.wantObserved || got.ObservedFrom != c.wantFrom {
			t.Errorf("%s: %+v", name, got)
		}
		if got := w.orders(); !reflect.DeepEqual(got, want) || got.QuietMs != 300 {
			t.Errorf("%s: the topic is %+v, want %+v", name, got, want)
		}
	}
}

func TestFormerReplicasAreRemembered(t *testing.T) {
	w := newWorld(t)
	w.moveTo(2, 3)
	w.Advance(100)
	saved := w.Snapshot()
	w.moveTo(3, 4) // while the broker is down
	w.Table = Start(Run{Broker: 1}, saved, w.img)
	w.Advance(10)
	want := []extensions.TopicHost{{Broker: 1, From: 10, LeftMs: 110}, {Broker: 2, From: 10, LeftMs: 10},
		{Broker: 3, From: 20, LeftMs: never}, {Broker: 4, From: 30, LeftMs: never}}
	if got := w.orders().Hosts; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	w.Table = Start(Run{Broker: 3}, nil, w.img)
	if got := w.orders().Hosts; got[0].From != ids.NoOffset {
		t.Errorf("a broker without a file knows when the replicas were added: %v", got)
	}
	w.replay(&records.RemoveTopicRecord{TopicID: orders})
	if w.DropGone(w.img); len(w.Snapshot().Topics) > 0 {
		t.Error("a deleted topic is kept")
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
			w.Table = Start(Run{Broker: 1}, saved, w.img)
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
