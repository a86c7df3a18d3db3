package coord

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// DeadLetterOptions are the dependencies of NewDeadLetters.
type DeadLetterOptions struct {
	Broker
	States *ShareStates // provides the connections to other brokers
	// CreateTopic starts to create a dead-letter topic.
	CreateTopic func(topic string)
	Logger      *zap.Logger
}

// DeadLetters writes the records that a share group no longer delivers to the group's dead-letter
// topic (KIP-1191).
//
// Every client that may read a topic can reject the topic's records. A client must not be able to
// write to arbitrary topics in this way. Therefore the configuration of the dead-letter topic must
// allow dead letters. The controller checks who may name a topic without the broker's prefix, and the
// broker never creates such a topic.
type DeadLetters struct {
	DeadLetterOptions
	peers *peers
	turns *letterTurns
}

// NewDeadLetters returns a DeadLetters.
func NewDeadLetters(o DeadLetterOptions) *DeadLetters {
	return &DeadLetters{DeadLetterOptions: o, peers: o.States.Persister.letters, turns: newLetterTurns()}
}

// letterTimeout is the time limit for one request to the leader of a dead-letter topic.
const letterTimeout = 30 * time.Second

// warnAfterFailures is the number of failed attempts, about 3 s, after which the log says that letters wait. The
// creation of a topic and a normal election take less time.
const warnAfterFailures = 7

var (
	// errNoLetterTopic gives letters up, because an operator has removed the setting.
	errNoLetterTopic = errors.New("the group no longer has a dead-letter topic")
	errOwnTopic      = errors.New("the group reads its own dead-letter topic, and would get each letter again; give it another dead-letter topic")
)

// Write implements sharegroup.Options.WriteDeadLetters. It logs the offsets of the records that it gives up.
func (d *DeadLetters) Write(w sharegroup.LetterWrite, done func(sharegroup.LetterResult)) {
	go func() { done(d.write(&w)) }()
}

func (d *DeadLetters) write(w *sharegroup.LetterWrite) sharegroup.LetterResult {
	source, err := d.Replicas.GetByID(w.Key.TopicID, w.Key.Partition)
	if err != nil || source.May(authority.Lead, w.Leader) != nil {
		return sharegroup.LetterResult{Err: kerr.NotLeaderForPartition}
	}
	own := d.group(w.Key.Group)
	topic := own[prop.ErrorsDeadletterqueueTopicName.Name()]
	var id ids.TopicID
	if t := d.Image().Topics.ByName(topic); t != nil {
		id = t.ID
	}
	b := &letterBatches{
		source:   letterSource{log: &log{d.Replicas, source.TP().Topic}, key: w.Key, now: d.Now},
		maxBytes: int(d.settingsOf(d.Image(), topic).Int(prop.MaxMessageBytes)),
		send:     func(batch []byte) (sharegroup.WrittenLetters, error) { return d.send(w.Key, topic, id, batch) },
		takeTurn: func() func() { return d.turns.take(destination(w.Key, topic, d.Image().Topics.ByName(topic))) },
	}
	b.source.series = jobformat.Series{Topic: id, Redrive: w.Redrive}.String()
	b.source.slots = replica.SlotsOf(source)
	b.source.copies = strings.EqualFold(own[prop.ErrorsDeadletterqueueCopyRecordEnable.Name()], "true")
	limit := d.Config().Long(prop.GregorShareDeadLettersTimeoutMs)
	isLast := w.Last || limit >= 0 && w.WaitedMs >= limit
	b.needsCopies = b.source.copies && configs.IsQueue(own) && !isLast
	err = d.checkName(topic, source.TP().Topic)
	giveUp := errors.Is(err, errNoLetterTopic)
	if err == nil {
		err = d.checkTopic(d.Image(), topic)
	}
	if err == nil {
		err = b.sendAll(w.Letters)
	}
	if err == nil {
		err = b.refused.explain(topic, b.maxBytes)
	}
	if errors.Is(err, errPeersClosed) {
		return sharegroup.LetterResult{Err: kerr.NotLeaderForPartition} // the next leader writes the records
	}
	if err != nil && (giveUp || isLast) {
		b.giveUpRest(w.Letters, err)
		err = nil
	}
	b.result.Err = err
	d.report(w, b, topic)
	return b.result
}

// report logs the records that an attempt has given up, and the start and the end of a long wait.
func (d *DeadLetters) report(w *sharegroup.LetterWrite, b *letterBatches, topic string) {
	about := func(more ...zap.Field) []zap.Field {
		fields := []zap.Field{zap.String("group", w.Key.Group), zap.String("topic", b.source.log.topic), zap.Int32("partition", w.Key.Partition)}
		return append(append(fields, more...), zap.String("dead_letter_topic", topic))
	}
	for _, l := range b.losses {
		d.Logger.Error("records could not be written to the dead-letter topic of a share group; they can be read from their own topic until its retention deletes them",
			about(zap.Int64("first_offset", int64(l.first)), zap.Int64("last_offset", int64(l.last)), zap.Int64("records", l.records), zap.String("error", l.reason))...)
	}
	switch err := b.result.Err; {
	case err != nil && w.Failures == warnAfterFailures:
		d.Logger.Warn("dead letters of a share group are pending until the dead-letter topic accepts writes",
			about(zap.Error(err))...)
	case err == nil && w.Failures > warnAfterFailures:
		d.Logger.Info("dead letters of a share group are no longer pending", about()...)
	}
}

func (d *DeadLetters) group(name string) map[string]string {
	return d.Image().Configs.Of(image.Resource{Type: image.GroupResource, Name: name})
}

// settingsOf returns the configuration of a topic, with the defaults of the broker.
func (d *DeadLetters) settingsOf(img *image.Image, topic string) *configs.Values {
	own := img.Configs.Of(image.Resource{Type: image.TopicResource, Name: topic})
	return configs.ResolveDefaults(configs.Topic, d.Config()).Overlay(own)
}

// destination returns the partition of the dead-letter topic that gets the letters of k. topic is nil if it does not exist.
func destination(k deliverystate.Key, name string, topic *image.Topic) ids.TopicPartition {
	if topic == nil || len(topic.Partitions) == 0 {
		return ids.TopicPartition{Topic: name}
	}
	return ids.TopicPartition{Topic: name, Partition: k.Partition % int32(len(topic.Partitions))}
}

// send sends a batch once to a dead-letter topic.
func (d *DeadLetters) send(k deliverystate.Key, name string, id ids.TopicID, batch []byte) (written sharegroup.WrittenLetters, _ error) {
	// A batch may have waited for long, and another topic may have this name by now.
	img := d.Image()
	if err := d.checkTopic(img, name); err != nil {
		return written, err
	}
	topic := img.Topics.ByName(name)
	if len(topic.Partitions) == 0 || topic.ID != id {
		return written, kerr.UnknownTopicOrPartition
	}
	tp := destination(k, name, topic)
	node := topic.Partitions[tp.Partition].Leader
	if node == ids.NoNode {
		return written, kerr.LeaderNotAvailable
	}
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, -1, int32(letterTimeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: name, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: tp.Partition, Records: batch}}}}
	extensions.LetterTag.Set(&req.UnknownTags)
	ctx, watch := watchLeader(d.Image, node, []ids.TopicPartition{tp}, letterTimeout, nil)
	defer watch.stop()
	resp, err := d.peers.do(ctx, node, req, tp)
	if err != nil {
		return written, err
	}
	r, ok := resp.(*kmsg.ProduceResponse)
	if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return written, fmt.Errorf("broker %d did not answer for the partition", node)
	}
	answer := &r.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
		return written, fmt.Errorf("%v: %w", tp, err)
	}
	return sharegroup.WrittenLetters{LogStart: ids.Offset(answer.LogStartOffset), From: ids.Offset(answer.BaseOffset)}, nil
}

// checkName returns an error if no topic with this name may have dead letters of the topic `source`.
func (d *DeadLetters) checkName(topic, source string) error {
	switch topic {
	case "":
		return errNoLetterTopic
	case source:
		return errOwnTopic
	}
	return configs.CheckLetterTopicName(topic, d.Config().RequiredLetterPrefix(topic))
}

// checkTopic returns an error while a topic takes no dead letters. If it may, it starts to create the topic.
func (d *DeadLetters) checkTopic(img *image.Image, topic string) error {
	own := img.Configs.Of(image.Resource{Type: image.TopicResource, Name: topic})
	hasPrefix := strings.HasPrefix(topic, d.Config().String(prop.ErrorsDeadletterqueueTopicNamePrefix))
	switch exists := img.Topics.ByName(topic) != nil; {
	case !exists && hasPrefix && d.Config().Bool(prop.ErrorsDeadletterqueueAutoCreateTopicsEnable):
		d.CreateTopic(topic)
		return fmt.Errorf("the topic %s is not created yet", topic)
	case !exists:
		return fmt.Errorf("the topic %s does not exist; create it with errors.deadletterqueue.group.enable=true", topic)
	case !strings.EqualFold(own[prop.ErrorsDeadletterqueueGroupEnable.Name()], "true"):
		return fmt.Errorf("the topic %s does not take dead letters; set its configuration errors.deadletterqueue.group.enable=true", topic)
	case img.Configs.MirrorSource(topic) != "":
		return fmt.Errorf("the topic %s is closed; finish its restore, or open it with 'gregor mirror promote'", topic)
	}
	return configs.CheckLetterTopicPolicy(topic, strings.Join(d.settingsOf(img, topic).List(prop.CleanupPolicy), ","))
}
