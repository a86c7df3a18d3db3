package decide

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// renamingCluster returns three brokers that can rename, and the topic t.
func renamingCluster(t *testing.T) (*Env, ids.TopicID) {
	e, id := threeBrokers(t, false)
	restartAs(t, e, extensions.GregorPrefix, 1, 2, 3)
	announceFeatures(t, e, image.RegisteredFeatures(""), 1, 2, 3)
	return e, id
}

func announceFeatures(t *testing.T, e *Env, features []image.VersionRange, brokers ...ids.NodeID) {
	var d Decision
	for _, id := range brokers {
		b := *e.Image.Cluster.Broker(id)
		b.Features = features
		d.add(b.Record(e.mv()), 0)
	}
	e.apply(t, d)
}

func renameRequest(t *image.Topic, name string) *kmsg.CreateTopicsRequest {
	req := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, ReplicationFactor: -1}}}
	extensions.RenameTag.Set(&req.Topics[0].UnknownTags, extensions.Rename{ID: t.ID, LeaderEpoch: t.Partitions[0].LeaderEpoch})
	return req
}

// wantRename applies a request. It must fail with a message that contains `refusal`, or succeed if that is "".
func (e *Env) wantRename(t *testing.T, req *kmsg.CreateTopicsRequest, refusal string) Decision {
	t.Helper()
	d, err := CreateTopics(e, req)
	if err != nil {
		t.Fatal(err)
	}
	answer, message := d.Reply.(*kmsg.CreateTopicsResponse).Topics[0], ""
	if answer.ErrorCode != 0 {
		message = kerr.ErrorForCode(answer.ErrorCode).Error() + *answer.ErrorMessage
	}
	if (refusal == "") != (message == "") || !strings.Contains(message, refusal) || refusal != "" && len(d.Records) > 0 {
		t.Fatalf("the answer is %q with %d records, want %q", message, len(d.Records), refusal)
	}
	e.apply(t, d)
	return d
}

func TestRenameKeepsTheTopicAndItsLeaders(t *testing.T) {
	e, id := renamingCluster(t)
	before, settings := e.Image.Topics.ByID(id), e.Image.Configs.Topic("t")
	if d := e.wantRename(t, renameRequest(before, "u"), ""); !d.Atomic {
		t.Error("the records may be split")
	}
	after := e.Image.Topics.ByName("u")
	if e.Image.Topics.ByName("t") != nil || after.ID != id || len(e.Image.Configs.Topic("t")) > 0 || !maps.Equal(e.Image.Configs.Topic("u"), settings) {
		t.Fatalf("the topic is %+v with %v", after, e.Image.Configs.Topic("u"))
	}
	was, is, returned := before.Partitions[0], after.Partitions[0], e.Image.Returned(id)
	if is.Leader != was.Leader || !slices.Equal(is.ISR, was.ISR) || !slices.Equal(is.Directories, was.Directories) ||
		is.LeaderEpoch <= returned.LeaderEpoch || returned.LeaderEpoch <= was.LeaderEpoch || is.PartitionEpoch <= was.PartitionEpoch {
		t.Errorf("the partition was %+v, and is %+v", was, is)
	}
	if former := e.Image.FormerName("t"); former.NextEpoch <= was.LeaderEpoch || len(former.Renames) != 1 || former.Renames[0].ID != id {
		t.Errorf("the former name is %+v", former)
	}
	e.Wall += 365 * 86_400_000
	if d, _ := PurgeDeletedTopics(e); len(d.Records) > 0 {
		t.Errorf("a year later, the controller purges %v", d.Records)
	}
}

func TestRenameMayArriveTwiceOrLate(t *testing.T) {
	e, id := renamingCluster(t)
	first := renameRequest(e.Image.Topics.ByID(id), "u")
	e.wantRename(t, first, "")
	if d := e.wantRename(t, first, ""); len(d.Records) > 0 {
		t.Error("the second copy has an effect")
	}
	e.wantRename(t, renameRequest(e.Image.Topics.ByID(id), "t"), "")
	e.wantRename(t, first, "in the meantime")
	d, _ := DeleteTopics(e, &kmsg.DeleteTopicsRequest{TopicNames: []string{"t"}})
	e.apply(t, d)
	e.wantRename(t, first, "deleted in the meantime")
}

func TestRenameIsRefused(t *testing.T) {
	set := func(res image.Resource, pairs ...string) func(*testing.T, *Env) {
		return func(t *testing.T, e *Env) {
			var d Decision
			for pair := range slices.Chunk(pairs, 2) {
				d.add(&records.ConfigRecord{ResourceType: res.Type, ResourceName: res.Name, Name: pair[0], Value: &pair[1]}, 0)
			}
			e.apply(t, d)
		}
	}
	ofTopic, ofCluster := image.Resource{Type: image.TopicResource, Name: "t"}, image.Resource{Type: image.BrokerResource}
	for refusal, prepare := range map[string]func(*testing.T, *Env){
		"DELETE on the old name": func(_ *testing.T, e *Env) { e.MayDelete = func(name string) bool { return name != "t" } },
		"Node 2 is Apache Kafka": func(t *testing.T, e *Env) { announceFeatures(t, e, image.SupportedFeatures(), 2) },
		"out of sync":            func(t *testing.T, e *Env) { e.apply(t, Fence(e, 3)) },
		"protected":              set(ofTopic, "gregor.deletion.protection", "true"),
		"tiered":                 set(ofTopic, "remote.storage.enable", "true"),
		"promote the topic":      set(ofTopic, "gregor.mirror.source", "other"),
		"must match":             set(ofCluster, "gregor.topic.rules.name.pattern", "t"),
		"at least 4 replicas":    set(ofCluster, "gregor.topic.rules.exempt.pattern", "t", "gregor.topic.rules.min.replicas", "4"),
		"already exists": func(t *testing.T, e *Env) {
			d, _ := CreateTopics(e, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic("u", 1, 1)}})
			e.apply(t, d)
		},
	} {
		t.Run(refusal, func(t *testing.T) {
			e, id := renamingCluster(t)
			prepare(t, e)
			e.wantRename(t, renameRequest(e.Image.Topics.ByID(id), "u"), refusal)
		})
	}
}

// A controller that does not know the tag must create no empty topic.
func TestRenameWithoutItsTagIsInvalid(t *testing.T) {
	e, id := renamingCluster(t)
	req := renameRequest(e.Image.Topics.ByID(id), "u")
	req.Topics[0].UnknownTags = kmsg.Tags{}
	e.wantRename(t, req, kerr.InvalidPartitions.Message)
}
