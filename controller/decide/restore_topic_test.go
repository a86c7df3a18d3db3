package decide

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestRestoredTopicKeepsItsIdentity(t *testing.T) {
	e, existing := threeBrokers(t, false)
	old := extensions.Identity{ID: ids.TopicID{1, 2, 3}, Epoch: 7}
	cases := []struct {
		name  string
		field extensions.Identity
		want  *kerr.Error
	}{
		{"restored", old, nil},
		{"twice", old, kerr.InvalidRequest},
		{"t", extensions.Identity{ID: ids.TopicID{4}, Epoch: 1}, kerr.TopicAlreadyExists},
		{"taken", extensions.Identity{ID: existing, Epoch: 1}, kerr.TopicAlreadyExists},
		{"zero", extensions.Identity{ID: ids.TopicID{}, Epoch: 1}, kerr.InvalidRequest},
		{"metadata", extensions.Identity{ID: ids.TopicID{15: 1}, Epoch: 1}, kerr.InvalidRequest},
		{"first", extensions.Identity{ID: ids.TopicID{5}, Epoch: 0}, kerr.InvalidRequest},
		{"last", extensions.Identity{ID: ids.TopicID{6}, Epoch: maxFirstEpoch + 1}, kerr.InvalidRequest},
		{"short", extensions.Identity{}, kerr.InvalidRequest},
	}
	for _, validateOnly := range []bool{true, false} {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.ValidateOnly = validateOnly
		for _, c := range cases {
			spec := topic(c.name, 2, 3)
			extensions.RestoreTag.Set(&spec.UnknownTags, c.field)
			if c.name == "short" {
				extensions.RestoreTag.Ask(&spec.UnknownTags)
			}
			req.Topics = append(req.Topics, spec)
		}
		d, err := CreateTopics(e, req)
		if err != nil {
			t.Fatal(err)
		}
		results := d.Reply.(*kmsg.CreateTopicsResponse).Topics
		for i, c := range cases {
			if got := kerr.TypedErrorForCode(results[i].ErrorCode); got != c.want {
				t.Errorf("%s: %v, want %v", c.name, got, c.want)
			}
		}
		if results[0].TopicID != old.ID || validateOnly != (len(d.Records) == 0) {
			t.Fatalf("validate only %v: id %v, %d records", validateOnly, results[0].TopicID, len(d.Records))
		}
		if !validateOnly {
			e.apply(t, d)
		}
	}
	if got := e.Image.Topics.ByID(old.ID); got.Name != "restored" || got.CreatedAt != ids.NoOffset || got.Partition(0).LeaderEpoch != 7 || got.Partition(1).LeaderEpoch != 7 {
		t.Errorf("%+v, partition 1: %+v", got, got.Partition(1))
	}
}
