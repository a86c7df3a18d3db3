package nodes

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startBalancer turns the automatic balancer on. It replaces the replicas of every broker that a fault ends, and fills it again.
func startBalancer(r *run) (func() error, error) {
	set := func(ctx context.Context, enable string) (int, error) {
		return 0, r.alterAllBrokers(ctx, kadm.AlterConfig{Name: "gregor.balance.auto.enable", Value: &enable},
			kadm.AlterConfig{Name: "gregor.balance.auto.interval.ms", Value: new("200")},
			kadm.AlterConfig{Name: "gregor.balance.auto.dead.broker.timeout.ms", Value: new("0")})
	}
	r.settle = append(r.settle, func() error {
		return errors.Join(r.await("the balancer to be off", func(ctx context.Context) (int, error) { return set(ctx, "false") }),
			r.awaitReassignments(), r.await("the removal of the balancer's throttles", r.countThrottles))
	})
	return nil, r.await("the balancer to be on", func(ctx context.Context) (int, error) { return set(ctx, "true") })
}

// countThrottles returns an error while a broker has a rate. The balancer removes the rates together with its last lists.
func (r *run) countThrottles(ctx context.Context) (n int, err error) {
	var all []int32
	for id := range int32(r.size[brokers]) {
		all = append(all, id+1)
	}
	described, err := r.admin.DescribeBrokerConfigs(ctx, all...)
	for _, broker := range described {
		for _, c := range broker.Configs {
			if c.Key == "leader.replication.throttled.rate" && c.Source == kmsg.ConfigSourceDynamicBrokerConfig {
				n, err = n+1, fmt.Errorf("broker %s has the rate %s", broker.Name, c.MaybeValue())
			}
		}
		err = errors.Join(err, broker.Err)
	}
	return n, err
}
