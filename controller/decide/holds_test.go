package decide

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

var queueQ = image.Resource{Type: image.GroupResource, Name: "q"}

type holdsEnv struct {
	*Env
	t *testing.T
}

// newHoldsEnv has one broker, which runs gregor with these features.
func newHoldsEnv(t *testing.T, features ...string) holdsEnv {
	e := holdsEnv{kafkaLike(t), t}
	e.register(features...)
	return e
}

func (e holdsEnv) register(features ...string) {
	r := &records.RegisterBrokerRecord{BrokerID: 1, BrokerEpoch: int64(e.NextOffset)}
	copy(r.IncarnationID[:], extensions.GregorPrefix)
	for _, name := range features {
		r.Features = append(r.Features, records.BrokerFeature{Name: name, MaxSupportedVersion: 1})
	}
	e.store(r)
}

func (e holdsEnv) store(r records.Record) {
	e.apply(e.t, Decision{Records: []records.Versioned{{Record: r}}})
}

func (e holdsEnv) setRules(text string) {
	e.store(&records.ConfigRecord{ResourceType: image.BrokerResource, Name: "gregor.topic.rules.settings", Value: &text})
}

// change sets KEY=VALUE, and removes KEY.
func (e holdsEnv) change(res image.Resource, edits ...string) *Error {
	var changes []setting
	for _, edit := range edits {
		key, value, isSet := strings.Cut(edit, "=")
		changes = append(changes, setting{name: key})
		if isSet {
			changes[len(changes)-1].value = &value
		}
	}
	var d Decision
	err := e.alter(&d, rulesOf(e.Env), res, changes, nil)
	e.apply(e.t, d)
	return err
}

func (e holdsEnv) place(migrates bool, topics ...string) {
	asked := extensions.HoldRequest{Queue: "q", Migrates: migrates}
	for _, name := range topics {
		asked.Topics = append(asked.Topics, e.Image.Topics.ByName(name).ID)
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	extensions.PlaceHoldsTag.Set(&req.UnknownTags, asked)
	d, err := PlaceHolds(e.Env, req)
	if err != nil {
		e.t.Fatal(err)
	}
	e.apply(e.t, d)
}

// want updates the holds, and checks them. A star marks a hold whose topic does not exist.
func (e holdsEnv) want(want string) {
	e.t.Helper()
	d, _ := UpdateHolds(e.Env)
	e.apply(e.t, d)
	var got []string
	for _, h := range e.Image.Configs.Holds() {
		if e.Image.Topics.ByID(h.TopicID) == nil {
			h.Topic += "*"
		}
		got = append(got, fmt.Sprintf("%s/%s/%d", h.Queue, h.Topic, h.LimitMs))
	}
	if strings.Join(got, " ") != want {
		e.t.Fatalf("the holds are %q, want %q", got, want)
	}
	if again, _ := UpdateHolds(e.Env); len(again.Records) > 0 {
		e.t.Fatalf("a second update has %d records", len(again.Records))
	}
}

func (e holdsEnv) isMarked() bool { return configs.IsMarkedQueue(e.Image.Configs.Of(queueQ)) }

func TestEachOptionMakesAMarkedQueue(t *testing.T) {
	e := newHoldsEnv(t, extensions.StoresHolds.Feature())
	for _, step := range []struct {
		edits             string
		isRefused, marked bool
	}{
		{"share.auto.offset.reset=earliest", false, false},
		{"gregor.share.queue=false", false, false},
		{"gregor.share.order=key", true, false},
		{"gregor.share.order=key gregor.share.queue", false, true},
		{"gregor.share.queue=false", true, true},
		{"gregor.share.queue", false, true},
		{"gregor.share.order", false, true},
		{"gregor.share.queue", false, false},
		{"gregor.share.queue=true", false, true},
	} {
		if err := e.change(queueQ, strings.Fields(step.edits)...); (err != nil) != step.isRefused || e.isMarked() != step.marked {
			t.Fatalf("after %s: error %v, settings %v", step.edits, err, e.Image.Configs.Of(queueQ))
		}
	}
}

func TestOnlyTheMigrationMarksAnOldQueue(t *testing.T) {
	e := newHoldsEnv(t)
	e.setRules("retention.ms=..5000")
	if err := e.change(queueQ, "gregor.share.queue=true"); err == nil {
		t.Fatal("a queue is marked beside a broker that stores no holds")
	}
	if err := e.change(queueQ, "gregor.share.order=none", "gregor.share.queue=true"); err != nil || e.isMarked() {
		t.Fatal("during the upgrade:", err, e.isMarked())
	}
	e.register(extensions.StoresHolds.Feature())
	if err := e.change(queueQ, "gregor.share.order=key", "gregor.share.queue=true"); err != nil || e.isMarked() {
		t.Fatal("before the migration:", err, e.isMarked())
	}
	e.place(true, "exists")
	if e.want("q/exists/-1"); !e.isMarked() {
		t.Fatal("the migration has not marked the queue")
	}
}

func TestRulesLimitNewHolds(t *testing.T) {
	e := newHoldsEnv(t, extensions.StoresHolds.Feature())
	e.place(false, "exists")
	e.want("") // the group is no queue
	e.setRules("retention.ms=1..5000|9000")
	if err := e.change(queueQ, "gregor.share.order=none"); err != nil {
		t.Fatal(err)
	}
	e.place(false, "exists")
	if err := e.change(image.Resource{Type: image.TopicResource, Name: "a.b"}, "errors.deadletterqueue.group.enable=true"); err != nil {
		t.Fatal(err)
	}
	e.want("/a.b/9000 q/exists/9000")
	e.setRules("retention.ms=1..5000")
	e.place(false, "exists")
	e.want("/a.b/9000 q/exists/9000")
	e.setRules("retention.ms=1..5000,gregor.retention.hold.ms=0..20000")
	e.want("/a.b/20000 q/exists/20000")
	e.setRules("retention.ms=1..")
	e.want("/a.b/-1 q/exists/-1")
	if err := e.change(image.Resource{Type: image.TopicResource, Name: "a.b"}, "errors.deadletterqueue.group.enable"); err != nil {
		t.Fatal(err)
	}
	e.want("q/exists/-1")
}

func TestRulesDoNotLimitACopiedHold(t *testing.T) {
	e := newHoldsEnv(t, extensions.StoresHolds.Feature())
	e.setRules("retention.ms=..9000")
	e.store(&records.ConfigRecord{ResourceType: image.TopicResource, ResourceName: "exists", Name: mirrorSourceKey, Value: new("there")})
	if err := e.change(queueQ, "gregor.share.queue=true"); err != nil {
		t.Fatal(err)
	}
	e.place(false, "exists")
	e.want("q/exists/-1")
}

func TestHoldFollowsItsTopic(t *testing.T) {
	e := newHoldsEnv(t, extensions.StoresHolds.Feature())
	if err := e.change(queueQ, "gregor.share.queue=true"); err != nil {
		t.Fatal(err)
	}
	e.place(false, "exists")
	id := e.Image.Topics.ByName("exists").ID
	e.store(&records.RemoveTopicRecord{TopicID: id})
	e.store(&records.TopicRecord{Name: "renamed", TopicID: id})
	e.want("q/renamed/-1")
	e.store(&records.RemoveTopicRecord{TopicID: id})
	e.want("q/renamed*/-1")
	e.store(&records.TopicRecord{Name: "renamed", TopicID: ids.TopicID{9}})
	e.want("q/renamed/-1")
	if err := e.change(queueQ, "gregor.share.queue"); err != nil {
		t.Fatal(err)
	}
	e.want("")
}
