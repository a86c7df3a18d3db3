package share

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
)

// Support says what the brokers of a cluster lack for queues. The zero value describes gregor with its defaults.
type Support struct {
	LacksOptions bool // a broker is Apache Kafka, so the cluster rejects gregor.share.*
	LacksLetters bool // a broker is Apache Kafka, and ignores dead-letter topics
	// LetterPrefix must begin the names of dead-letter topics. It is "" also if the brokers check the name themselves.
	LetterPrefix string
	// IsPrefixAssumed means that the user may not read the prefix, and that a broker does not check it.
	IsPrefixAssumed bool
}

// versionsTimeout is the time after which a broker counts as down.
const versionsTimeout = 5 * time.Second

// letterShareVersion is the level of share.version from which Apache Kafka writes dead letters.
const letterShareVersion = 2

// AskSupport needs no permission. It asks about the settings of one group, which need not exist.
func AskSupport(ctx context.Context, cl *kgo.Client, group string) (s Support, _ error) {
	nodes, versions, err := askVersions(ctx, cl)
	if err != nil {
		return s, err
	}
	hasApacheKafka := slices.ContainsFunc(versions, func(v *kmsg.ApiVersionsResponse) bool {
		return !extensions.Supports(extensions.PeerOf(v), extensions.GregorPeer)
	})
	broker := cl.Broker(int(nodes[0]))
	order := prop.GregorShareOrder.Name()
	of := config.Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: group}
	err = config.Validate(ctx, broker, of, map[string]string{order: Defaults[order]}) // the controller also knows the stopped brokers
	s.LacksOptions = hasApacheKafka || errors.Is(err, kerr.InvalidConfig)
	s.LacksLetters = s.LacksOptions && !slices.ContainsFunc(versions[0].FinalizedFeatures,
		func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
			return f.Name == "share.version" && f.MaxVersionLevel >= letterShareVersion
		})
	values, err := config.Get(ctx, broker, config.Resource{Kind: kmsg.ConfigResourceTypeBroker, Name: strconv.Itoa(int(nodes[0]))}, true)
	if err != nil && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return s, fmt.Errorf("the settings of the brokers: %w", err)
	}
	prefix, isSet := values[prop.ErrorsDeadletterqueueTopicNamePrefix.Name()] // brokers show this key only if it is set
	if !isSet && s.LacksOptions {
		prefix, s.IsPrefixAssumed = configs.KafkaLetterPrefix, err != nil
	}
	s.LetterPrefix = prefix
	return s, nil
}

// askVersions returns the brokers that answer, and their responses. There is at least one.
func askVersions(ctx context.Context, cl *kgo.Client) (nodes []int32, answers []*kmsg.ApiVersionsResponse, _ error) {
	cluster, err := admin.Brokers(ctx, cl)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, versionsTimeout)
	defer cancel()
	all := make([]*kmsg.ApiVersionsResponse, len(cluster.Brokers))
	var requests errgroup.Group
	for i, b := range cluster.Brokers {
		requests.Go(func() error {
			resp, err := admin.Versions(ctx, cl.Broker(int(b.NodeID)), extensions.GregorPeer)
			if err == nil {
				all[i] = resp
			}
			return err
		})
	}
	err = requests.Wait()
	for i, resp := range all {
		if resp != nil {
			nodes = append(nodes, cluster.Brokers[i].NodeID)
			answers = append(answers, resp)
		}
	}
	if len(nodes) == 0 {
		return nil, nil, errors.Join(admin.ErrNoAnswer, err)
	}
	return nodes, answers, nil
}

// CheckLetterTopic returns an error if a broker may not write to a dead-letter topic with this name.
func (s Support) CheckLetterTopic(name string) error {
	if !s.LacksOptions && extensions.IsQueueLetterTopic(name) {
		s.LetterPrefix = ""
	}
	err := configs.CheckLetterTopicName(name, s.LetterPrefix)
	if err != nil && s.IsPrefixAssumed {
		return fmt.Errorf("%w; to use another prefix of these brokers, the user needs DESCRIBE_CONFIGS on the cluster", err)
	}
	return err
}

// Shortfall returns what a new queue does not get from this cluster, or "".
func (s Support) Shortfall() string {
	switch {
	case s.LacksLetters:
		return "Apache Kafka has no retry delay, and no dead letters below share.version 2, so a failing job is dropped at once"
	case s.LacksOptions:
		return "Apache Kafka has no retry delay, so a failing job uses up its deliveries at once"
	}
	return ""
}
