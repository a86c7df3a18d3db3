package decide

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
)

func TestATopicStaysKnownForItsLettersUntilItIsGone(t *testing.T) {
	const key = "errors.deadletterqueue.group.enable"
	e := newHoldsEnv(t)
	id := e.Image.Topics.ByName("exists").ID
	for _, step := range []struct {
		edit string
		want bool
	}{{key + "=false", false}, {key + "=true", true}, {key + "=false", true}, {key, true}} {
		err := e.change(image.Resource{Type: image.TopicResource, Name: "exists"}, step.edit)
		d, _ := PurgeDeletedTopics(e.Env)
		e.apply(t, d)
		if err != nil || e.Image.MayHaveLetters(id) != step.want {
			t.Fatalf("%+v: error %v", step, err)
		}
	}
	if e.Image.MayHaveLetters(e.Image.Topics.ByName("a.b").ID) {
		t.Error("another topic counts too")
	}
	e.store(&records.RemoveTopicRecord{TopicID: id})
	d, _ := PurgeDeletedTopics(e.Env)
	e.apply(t, d)
	if left := e.Image.Configs.Of(image.FormerLetterTopics); len(left) > 0 {
		t.Errorf("the metadata keeps %v", left)
	}
}

func TestOnlyItsGroupNamesALetterTopicWithoutAPermission(t *testing.T) {
	e := newHoldsEnv(t)
	e.MayFill = func(topic string) bool { return topic == "dlq.queue.granted" }
	for topic, want := range map[string]bool{"dlq.queue.q": true, "dlq.shared": true, "dlq.queue.granted": true, "dlq.queue.other": false} {
		if err := e.change(queueQ, letterTopicKey+"="+topic); (err == nil) != want {
			t.Errorf("%s: error %v", topic, err)
		}
	}
}
