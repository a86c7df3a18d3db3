package preview

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/human"
)

// hiddenQueue is the name of a reader that stands for the queues whose settings the user may not read.
const hiddenQueue = "a queue whose settings you may not read"

// topicReaders are the queues of some topics.
type topicReaders struct {
	byTopic map[string][]share.Reader
	err     error // why some may be missing
	// omitsHidden means that the broker does not report hidden queues, and that there may be some.
	omitsHidden bool
}

func readReaders(ctx context.Context, cl *kgo.Client, topics admin.Topics) topicReaders {
	ctx, cancel := context.WithTimeout(ctx, offsetsTimeout)
	defer cancel()
	var wanted []ids.TopicID
	names := map[ids.TopicID]string{}
	for name, t := range topics {
		wanted = append(wanted, t.TopicID)
		names[t.TopicID] = name
	}
	hidden, knowsCall, unanswered := extensions.ListHiddenQueues.Send(ctx, cl.Request, wanted)
	if unanswered != nil && admin.LacksRequest(ctx, cl, kmsg.DescribeCluster) { // before Kafka 2.8
		unanswered = nil
	}
	all, err := share.AllReaders(ctx, cl)
	for _, h := range hidden {
		all = append(all, share.Reader{Group: hiddenQueue, Topic: names[h.ID], Unfinished: -1, IsHeld: true, IsOrdered: h.IsOrdered})
	}
	out := topicReaders{byTopic: map[string][]share.Reader{}, err: cmp.Or(err, unanswered)}
	if !knowsCall { // only gregor has queues, and only gregor tells a user's rights
		access, _ := admin.OwnAccess(ctx, cl, extensions.AccessRequest{})
		out.omitsHidden = access != nil && !access.Unrestricted
	}
	for _, r := range all {
		out.byTopic[r.Topic] = append(out.byTopic[r.Topic], r)
	}
	return out
}

// mayHoldJobs reports whether a hold may keep unfinished jobs in a topic.
func (t topicReaders) mayHoldJobs(topic string) bool {
	return t.err != nil || t.omitsHidden || slices.ContainsFunc(t.byTopic[topic], func(r share.Reader) bool { return r.IsHeld && r.Unfinished != 0 })
}

// sumJobs returns the unfinished jobs of the chosen readers, or consequence.Unknown.
func sumJobs(readers []share.Reader, isChosen func(share.Reader) bool) (sum int64) {
	for _, r := range readers {
		switch {
		case !isChosen(r):
		case r.Unfinished < 0:
			return consequence.Unknown
		default:
			sum += r.Unfinished
		}
	}
	return sum
}

// QueueEdit returns the jobs that an edit lets a queue give up. The same change adds addedJobs to the queue's backlog.
func QueueEdit(ctx context.Context, cl *kgo.Client, edit config.Edit, addedJobs int64) (list consequence.List) {
	compared := config.Compare(ctx, cl, []config.Edit{edit})
	c := compared[0]
	jobs := readExtents(ctx, cl, compared).countJobs(c.Name)
	for _, t := range tightenings(c) {
		if jobs == consequence.Unknown {
			list = append(list, describeGivenUp(c, t, consequence.Unknown))
		} else if jobs+addedJobs > 0 {
			list = append(list, describeGivenUp(c, t, jobs+addedJobs))
		}
	}
	return list
}

// describeGivenUp returns the consequence of a queue's new maximum age, or of the loss of its dead-letter topic or holds.
func describeGivenUp(c config.Comparison, t tightening, unfinished int64) consequence.Consequence {
	d := consequence.Consequence{Kind: consequence.Skips, Subject: c.Name, Key: t.key, Of: "records", Count: unfinished, IsUpperBound: true, Grows: true}
	letters, _ := edited{c}.newValue(letterTopicKey)
	d.IsFinal = letters == "" && unfinished != 0
	age := human.Duration(duration(t.limit))
	switch {
	case t.mechanism == byEndingQueue:
		d.IsFinal = unfinished != 0
		d.Text = fmt.Sprintf("The group %s is no longer a queue, so retention.ms deletes its unfinished jobs without a dead letter.", c.Name)
	case t.mechanism == byLosingLetters:
		d.Text = fmt.Sprintf("The queue %s drops each job that is rejected, fails too often or grows too old, without a dead letter.", c.Name)
	case letters == "":
		d.Text = fmt.Sprintf("The queue %s drops the jobs that are older than %s, because it has no dead-letter topic.", c.Name, age)
	default:
		d.Text = fmt.Sprintf("The queue %s moves the jobs that are older than %s to its dead-letter topic %s.", c.Name, age, letters)
	}
	d.Text += fmt.Sprintf(" That can affect %s now.", d.Amount("unfinished job", "unfinished jobs"))
	return d
}
