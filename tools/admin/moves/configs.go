package moves

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
)

// The configurations of replication quotas (KIP-73).
const (
	LeaderReplicas   = "leader.replication.throttled.replicas"
	FollowerReplicas = "follower.replication.throttled.replicas"
	LeaderRate       = "leader.replication.throttled.rate"
	FollowerRate     = "follower.replication.throttled.rate"
)

// DiskRate limits all moves between the disks of a broker.
const DiskRate = "replica.alter.log.dirs.io.max.bytes.per.second"

// Settings are values of configurations by key. In a change, "" removes a key.
type Settings map[string]string

// readConfigs returns the values that are not Kafka's defaults, by the name of the resource. It omits deleted topics.
func readConfigs(ctx context.Context, r kmsg.Requestor, kind kmsg.ConfigResourceType, all []string, keys ...string) (map[string]Settings, error) {
	out := map[string]Settings{}
	for names := range slices.Chunk(all, 10*maxChanges) {
		resources, err := config.Ask(ctx, r, kind, names, keys...)
		if err != nil {
			return nil, err
		}
		for _, res := range resources {
			if res.ErrorCode == kerr.UnknownTopicOrPartition.Code {
				continue
			}
			if err := admin.NewError(res.ErrorCode, res.ErrorMessage); err != nil {
				return nil, fmt.Errorf("read the configuration of %s: %w", res.ResourceName, err)
			}
			out[res.ResourceName] = Settings{}
			for _, c := range res.Configs {
				if c.Source != kmsg.ConfigSourceDefaultConfig && c.Value != nil {
					out[res.ResourceName][c.Name] = *c.Value
				}
			}
		}
	}
	return out, nil
}

// ChangeTopics changes configurations of topics. A deleted topic is no error.
func ChangeTopics(ctx context.Context, r kmsg.Requestor, changes map[string]Settings) error {
	return changeConfigs(ctx, r, kmsg.ConfigResourceTypeTopic, changes)
}

// ChangeBrokers makes the same change to the configurations of brokers. Only a live broker accepts it.
func (s *Session) ChangeBrokers(ctx context.Context, brokers []int32, change Settings) error {
	_, err := EachBroker(s, brokers, func(id int32, broker kmsg.Requestor) (any, error) { return nil, changeBroker(ctx, broker, id, change) })
	return err
}

func changeBroker(ctx context.Context, broker kmsg.Requestor, id int32, change Settings) error {
	if len(change) == 0 {
		return nil
	}
	return changeConfigs(ctx, broker, kmsg.ConfigResourceTypeBroker, map[string]Settings{strconv.Itoa(int(id)): change})
}

func changeConfigs(ctx context.Context, r kmsg.Requestor, kind kmsg.ConfigResourceType, changes map[string]Settings) error {
	var errs []error
	for names := range slices.Chunk(slices.Sorted(maps.Keys(changes)), maxChanges) {
		var edits []config.Edit
		for _, name := range names {
			e := config.Edit{Resource: config.Resource{Kind: kind, Name: name}, Set: map[string]string{}}
			for key, value := range changes[name] {
				if value == "" {
					e.Remove = append(e.Remove, key)
				} else {
					e.Set[key] = value
				}
			}
			edits = append(edits, e)
		}
		resources, err := config.AlterAll(ctx, r, edits, false)
		if err != nil {
			return err
		}
		for _, res := range resources {
			if err := admin.NewError(res.ErrorCode, res.ErrorMessage); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
				errs = append(errs, fmt.Errorf("change the configuration of %s: %w", res.ResourceName, err))
			}
		}
	}
	return errors.Join(errs...)
}

// ReadMinInSync returns min.insync.replicas of topics.
func ReadMinInSync(ctx context.Context, r kmsg.Requestor, topics []string) (map[string]int, error) {
	const key = "min.insync.replicas"
	found, err := readConfigs(ctx, r, kmsg.ConfigResourceTypeTopic, topics, key)
	least := map[string]int{}
	for _, topic := range topics {
		n, _ := strconv.Atoi(found[topic][key]) // the default is left out
		least[topic] = max(n, 1)
	}
	return least, err
}
