package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/transfer/continuity"
)

// site describes the brokers and the chosen topics of one cluster.
type site struct {
	id        string
	addresses map[int32]string
	topics    map[string]*siteTopic
}

type siteTopic struct {
	*kmsg.MetadataResponseTopic
	closedFor     string // gregor.mirror.source
	isProtected   bool   // from deletion
	tombstoneLife continuity.TombstoneLife
	err           error
}

var closingKey, protectionKey = prop.GregorMirrorSource.Name(), prop.GregorDeletionProtection.Name()

// perRequest is the number of topics in a request about settings or offsets. Each may have a tag.
const perRequest = admin.TagsPerRequest

// listSite leaves the settings of the topics out.
func listSite(ctx context.Context, cl *kgo.Client, chosen Selection) (*site, error) {
	resp, err := admin.Metadata(ctx, cl, nil)
	if err != nil {
		return nil, err
	}
	s := &site{id: admin.ClusterOf(resp).ID, addresses: map[int32]string{}, topics: map[string]*siteTopic{}}
	for _, b := range resp.Brokers {
		s.addresses[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	topics := admin.TopicsOf(resp)
	chosen.findQueueLetters(ctx, cl, topics)
	for name, t := range topics {
		if chosen.Has(name) && !t.IsInternal {
			s.topics[name] = &siteTopic{MetadataResponseTopic: t, err: kerr.ErrorForCode(t.ErrorCode)}
		}
	}
	return s, nil
}

func readSite(ctx context.Context, cl *kgo.Client, chosen Selection) (*site, error) {
	s, err := listSite(ctx, cl, chosen)
	if err != nil {
		return nil, err
	}
	for names := range slices.Chunk(s.names(), perRequest) {
		found, err := config.Ask(ctx, cl, kmsg.ConfigResourceTypeTopic, names,
			closingKey, protectionKey, prop.CleanupPolicy.Name(), prop.DeleteRetentionMs.Name())
		if err == nil && len(found) != len(names) {
			err = admin.ErrNoAnswer
		}
		if err != nil {
			return nil, err
		}
		for i := range found {
			if t := s.topics[found[i].ResourceName]; t != nil {
				t.setSettings(&found[i])
			}
		}
	}
	return s, nil
}

func (s *site) names() []string { return slices.Sorted(maps.Keys(s.topics)) }

func (t *siteTopic) setSettings(r *kmsg.DescribeConfigsResponseResource) {
	values := config.Values(r)
	t.err = cmp.Or(t.err, kerr.ErrorForCode(r.ErrorCode))
	t.isProtected = strings.EqualFold(values[protectionKey], "true")
	t.closedFor = values[closingKey]
	t.tombstoneLife = continuity.TombstoneLifeOf(values[prop.CleanupPolicy.Name()], values[prop.DeleteRetentionMs.Name()])
}

// closedCopies returns pairs without their sources, sorted by name.
func (s *site) closedCopies() (pairs []*pair) {
	for _, name := range s.names() {
		if o, isCopy := parseOrigin(s.topics[name].closedFor); isCopy && o.step != replacing {
			pairs = append(pairs, &pair{name: name, copy: s.topics[name], origin: o})
		}
	}
	return pairs
}

// checkDescribed returns an error if a needed topic could not be described.
func (s *site) checkDescribed(isNeeded func(name string) bool) error {
	for _, name := range s.names() {
		if err := s.topics[name].err; err != nil && !isDeletedTopic(err) && isNeeded(name) {
			return fmt.Errorf("topic %s: %w", name, err)
		}
	}
	return nil
}

// openTopics returns the names of the topics to which applications can write.
func (s *site) openTopics() []string {
	isOthers := func(name string) bool { return s.topics[name].closedFor != "" || name == ids.SchemasTopic }
	return slices.DeleteFunc(s.names(), isOthers)
}

// position returns a position without an offset.
func (t *siteTopic) position(partition int32) logread.Position {
	return logread.Position{Topic: *t.Topic, TopicID: t.TopicID, Partition: partition, LeaderEpoch: t.Partitions[partition].LeaderEpoch}
}
