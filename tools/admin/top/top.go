// Package top asks all brokers what their clients do, and sums the answers by user, client id, address or topic.
package top

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
)

// brokerTimeout limits the wait for one broker, so that a broker that hangs does not hide the others.
const brokerTimeout = 5 * time.Second

// ErrNotCounted is the error of a broker that does not know the request.
var ErrNotCounted = errors.New("it does not count usage, because it is Apache Kafka")

// Ask returns the periods of one broker, beginning with the running one.
func Ask(ctx context.Context, broker kmsg.Requestor, wanted extensions.UsageRequest) ([]extensions.UsagePeriod, error) {
	answer, _, err := extensions.GetUsage.Send(ctx, broker.Request, wanted)
	switch {
	case err != nil:
		return nil, err
	case len(answer.Usage) == 0:
		return nil, ErrNotCounted
	}
	return answer.Usage, nil
}

// AskOwn is like Ask for the rows of the asking user. It needs no permission.
func AskOwn(ctx context.Context, broker kmsg.Requestor, wanted extensions.UsageRequest) ([]extensions.UsagePeriod, error) {
	periods, isKnown, err := extensions.GetOwnUsage.Send(ctx, broker.Request, wanted)
	if err == nil && !isKnown {
		return nil, ErrNotCounted
	}
	return periods, err
}

// ReadOwn returns the asking user's rates of the last 10 to 20 seconds, the largest first. If brokers are missing, it
// returns the sums of the others, and an admin.Partial error that names each missing broker.
func ReadOwn(ctx context.Context, cl *kgo.Client, q Query) ([]Row, error) {
	return read(ctx, cl, q, AskOwn)
}

// ReadVisible is like ReadOwn, but returns the rows of all users to one with DESCRIBE on the cluster.
func ReadVisible(ctx context.Context, cl *kgo.Client, q Query) (rows []Row, isOwn bool, err error) {
	var denied atomic.Bool
	rows, err = read(ctx, cl, q, func(ctx context.Context, broker kmsg.Requestor, wanted extensions.UsageRequest) ([]extensions.UsagePeriod, error) {
		periods, isOwn, err := askVisible(ctx, broker, wanted)
		if isOwn {
			denied.Store(true)
		}
		return periods, err
	})
	return rows, denied.Load(), err
}

// askVisible is Ask, or AskOwn for a user without DESCRIBE on the cluster.
func askVisible(ctx context.Context, broker kmsg.Requestor, wanted extensions.UsageRequest) (periods []extensions.UsagePeriod, isOwn bool, _ error) {
	access, err := admin.OwnAccess(ctx, broker, extensions.AccessRequest{})
	if err != nil {
		return nil, false, err
	}
	ask := Ask
	if isOwn = admin.LacksOnCluster(access, kmsg.ACLOperationDescribe); isOwn {
		ask = AskOwn
	}
	periods, err = ask(ctx, broker, wanted)
	return periods, isOwn, err
}

type askFunc = func(context.Context, kmsg.Requestor, extensions.UsageRequest) ([]extensions.UsagePeriod, error)

func read(ctx context.Context, cl *kgo.Client, q Query, ask askFunc) ([]Row, error) {
	answers, err := askBrokers(ctx, cl, q.Broker, extensions.UsageRequest{Periods: 2, Topics: q.HasTopics(), WithoutNodes: q.hidesNodes()}, ask)
	if answers == nil {
		return nil, err
	}
	return q.sum(answers, q.quietTools(answers)), err
}

// AskAll is Ask for each broker. If brokers are missing, it returns the periods of the others, and an admin.Partial error.
func AskAll(ctx context.Context, cl *kgo.Client, wanted extensions.UsageRequest) ([][]extensions.UsagePeriod, error) {
	return askBrokers(ctx, cl, nil, wanted, Ask)
}

// askBrokers asks all brokers if `only` is nil.
func askBrokers(ctx context.Context, cl *kgo.Client, only *int32, wanted extensions.UsageRequest, ask askFunc) ([][]extensions.UsagePeriod, error) {
	cluster, err := describeCluster(ctx, cl)
	if err != nil {
		return nil, err
	}
	brokers := cluster.Brokers
	if only != nil {
		brokers = slices.DeleteFunc(brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID != *only })
		if len(brokers) == 0 {
			return nil, fmt.Errorf("there is no broker %d; 'gregor cluster brokers' lists the brokers", *only)
		}
	}
	limited, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	answers, errs := make([][]extensions.UsagePeriod, len(brokers)), make([]error, len(brokers))
	parallel.For(len(brokers), len(brokers), func(i int) {
		if brokers[i].IsFenced {
			errs[i] = errors.New("it is fenced")
			return
		}
		answers[i], errs[i] = ask(limited, cl.Broker(int(brokers[i].NodeID)), wanted)
	})
	if denied := error(kerr.ClusterAuthorizationFailed); slices.Contains(errs, denied) && !slices.Contains(errs, nil) {
		return nil, denied
	}
	for i, err := range errs {
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("it has not answered within %v", brokerTimeout)
		}
		if err != nil {
			errs[i] = fmt.Errorf("the clients of broker %d are missing: %w", brokers[i].NodeID, err)
		}
	}
	return answers, admin.Partial(errors.Join(errs...))
}

// describeCluster also lets the client learn the brokers' addresses. Otherwise all later requests would wait for one
// Metadata request, which may go to a broker that hangs.
func describeCluster(ctx context.Context, cl *kgo.Client) (cluster *kmsg.DescribeClusterResponse, err error) {
	err = repeatWhileSlow(ctx, func(ctx context.Context) error {
		_, err := cl.Request(ctx, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
		return err
	})
	if err != nil {
		return nil, err
	}
	err = repeatWhileSlow(ctx, func(ctx context.Context) (err error) {
		cluster, err = admin.DescribeCluster(ctx, cl, admin.AllBrokers)
		return err
	})
	return cluster, err
}

// repeatWhileSlow is for a request that any broker can answer. kgo asks the brokers in turn, and would wait for long at
// one that hangs.
func repeatWhileSlow(ctx context.Context, ask func(context.Context) error) error {
	for wait := time.Second; wait < brokerTimeout; wait *= 2 {
		limited, cancel := context.WithTimeout(ctx, wait)
		err := ask(limited)
		cancel()
		if err == nil {
			return nil
		}
	}
	return ask(ctx)
}
