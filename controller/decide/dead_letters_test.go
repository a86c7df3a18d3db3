package decide

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
)

func TestATopicKeepsItsLettersPrivate(t *testing.T) {
	const key, private = "errors.deadletterqueue.group.enable", "gregor.dead.letters.private"
	e := newHoldsEnv(t)
	id := e.Image.Topics.ByName("exists").ID
	for _, step := range []struct {
		edit            string
		isPrivate, fail bool
	}{
		{key + "=false", false, false}, {key + "=true", true, false}, {key + "=false", true, false}, {key, true, false},
		{private, true, true}, {private + "=false", true, true},
		{key + "=true", true, false}, {private + "=false", true, false}, {key, true, false},
	} {
		err := e.change(image.Resource{Type: image.TopicResource, Name: "exists"}, step.edit)
		if (err != nil) != step.fail || e.Image.MayHaveLetters(id) != step.isPrivate {
			t.Fatalf("%+v: error %v", step, err)
		}
	}
	if e.Image.MayHaveLetters(e.Image.Topics.ByName("a.b").ID) {
		t.Error("another topic counts too")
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
