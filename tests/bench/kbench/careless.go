package main

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/tests/rig/careless"
)

// carelessDialer gives the application an address of its own, so that a quota can name it. Only Linux has this address.
var carelessDialer = net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}, Control: choosePortLate}

// beCareless runs the instances of an application without pauses.
func beCareless(ctx context.Context, o options) error {
	brokers := strings.Split(o.addr, ",")
	mistake := map[string]careless.Mistake{
		"producers": careless.NewProducer, "connections": careless.NewConnection, "commits": careless.CommitAfter(1),
		"rebalances": careless.NewMember, "metadata": careless.ListTopics, "logins": careless.WrongPassword(plain.Auth{User: "offender", Pass: "outdated"}.AsMechanism()),
		"groups": careless.NewGroup, "throttled": careless.Write(900_000), "unread": leaveRepliesUnread(brokers[0]),
	}[o.mistake]
	if mistake == nil {
		return fmt.Errorf("-mistake: %q is unknown", o.mistake)
	}
	var steps atomic.Int64
	counted := func(ctx context.Context, a *careless.Application, step int64) error {
		steps.Add(1)
		return mistake(ctx, a, step)
	}
	app := careless.Application{Name: "offender", Options: []kgo.Opt{kgo.SeedBrokers(brokers...), kgo.Dialer(carelessDialer.DialContext)}}
	errs := make(chan error, o.clients)
	for range o.clients {
		go func() { errs <- app.Repeat(ctx, counted, 0) }()
	}
	select { // a throttled instance would delay the end by minutes
	case err := <-errs:
		if err != nil {
			return err
		}
	case <-ctx.Done():
	}
	fmt.Printf("steps=%d\n", steps.Load())
	return nil
}

// leaveRepliesUnread asks for the settings of broker 1 a hundred times per second, and never reads a reply.
func leaveRepliesUnread(broker string) careless.Mistake {
	req := &kmsg.DescribeConfigsRequest{Version: 4, IncludeSynonyms: true, IncludeDocumentation: true,
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1"}}}
	return func(ctx context.Context, a *careless.Application, _ int64) error {
		nc, err := carelessDialer.DialContext(ctx, "tcp", broker)
		if err != nil {
			return err
		}
		defer nc.Close()
		for ; err == nil && ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			_, err = nc.Write(frame.AppendRequest(nil, req, 1, a.Name))
		}
		return err
	}
}
