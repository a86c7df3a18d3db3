package topic

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/moves"
)

// ReplicasJob returns the job of gregor topic set-replicas.
func ReplicasJob(topic string, replicas int) moves.Job {
	check := func(ctx context.Context, s *moves.Session, v *moves.Survey, warn func(string, ...any)) error {
		if err := checkReplicas(ctx, s, v, topic, replicas, warn); err != nil {
			return fmt.Errorf("topic %s: %w", topic, err)
		}
		return nil
	}
	return moves.Job{Topic: topic, Replicas: replicas, Check: check}
}

// checkReplicas refuses a number of replicas that the cluster cannot have, or that breaks the topic's promise of durability.
func checkReplicas(ctx context.Context, s *moves.Session, v *moves.Survey, topic string, replicas int, warn func(string, ...any)) error {
	most := 0
	for k, p := range v.Partitions {
		if k.Topic == topic {
			most = max(most, len(moves.Without(p.Replicas, v.Moving[k].Adding)))
		}
	}
	switch {
	case v.Failed[topic] != nil:
		return v.Failed[topic]
	case most == 0:
		return moves.WhyMissing(ctx, s, topic)
	case replicas > len(v.Racks) && v.Complete:
		return fmt.Errorf("%d replicas need as many brokers, and the cluster has %d", replicas, len(v.Racks))
	}
	minISR, err := minInSync(ctx, s, topic, replicas)
	switch {
	case err != nil:
		return err
	case replicas < minISR && replicas < most:
		return fmt.Errorf("its min.insync.replicas is %d, so it needs as many replicas; first run 'gregor config set topic %s min.insync.replicas=%d'", minISR, topic, max(replicas-1, 1))
	case replicas < minISR:
		warn("topic %s has min.insync.replicas=%d, but fewer replicas will store each record", topic, minISR)
	case replicas == 1:
		warn("topic %s will be unavailable while a broker is down, and loses records with a disk", topic)
	case replicas == minISR:
		warn("topic %s has min.insync.replicas=%d, so producers with acks=all will fail while a broker is down", topic, minISR)
	}
	// A partition needs at most all its replicas in sync, and the new ones count from the start of the move.
	if most < min(minISR, replicas) {
		warn("topic %s has min.insync.replicas=%d, so each partition refuses acks=all until its new replicas have caught up; "+
			"to avoid that pause, lower the value to %d during the moves", topic, minISR, most)
	}
	return nil
}

// minInSync returns min.insync.replicas of a topic after its change to a number of replicas.
func minInSync(ctx context.Context, s *moves.Session, topic string, replicas int) (int, error) {
	entries, err := config.Describe(ctx, s, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: topic}, true)
	if err != nil {
		return 0, err
	}
	i := slices.IndexFunc(entries, func(e config.Entry) bool { return e.Key == "min.insync.replicas" && e.Value != nil })
	if i < 0 {
		return 0, errors.New("the broker does not show its min.insync.replicas")
	}
	value := *entries[i].Value
	if replicas < extensions.DefaultReplicas && entries[i].Source == "DEFAULT_CONFIG" { // the controller removes its automatic value
		value = configs.BrokersDefault(entries[i].Key, value)
	}
	return strconv.Atoi(value)
}
