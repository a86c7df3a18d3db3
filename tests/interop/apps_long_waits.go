package main

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// longWait is more than twice the request timeout in the client files of gregor init.
const longWait = 12 * time.Second

// throughLongWaits shows that those short timeouts do not harm an application that has a good reason to wait.
func (app application) throughLongWaits(k *installation) {
	k.createTopic(appTopic, appPartitions)
	r := k.newRun()
	defer r.close()
	app.start(r)
	r.roundTrip(1, 0, "the start")

	time.Sleep(longWait)
	r.roundTrip(1, 0, "a long poll")

	r.holdRebalance()
	r.roundTrip(2*appPartitions, 0, "a long rebalance")

	r.limitLinks(500_000)
	for range 3 {
		r.roundTrip(1, 900_000, "a large batch on a slow link")
	}
	r.limitLinks(0)

	// A broker allows a burst of 11 s, or 220 kB. The records are more than that for each of the three.
	k.asAdmin("quota set --user app producer_byte_rate=20000 consumer_byte_rate=20000")
	for range 10 {
		r.roundTrip(50, 2000, "a quota")
	}
	app.judge(r)
}

// roundTrip gives the application records of a size, and waits until it has read them again.
func (r *appRun) roundTrip(records, size int, beside string) {
	first := int(r.given.Add(int64(records))) - records
	for n := first; n < first+records; n++ {
		r.check(r.give(fmt.Sprintf("%-*d", size, n)))
	}
	for n := first; n < first+records; n++ {
		r.await(fmt.Sprintf("record %d with %s", n, beside), func() bool {
			if r.failed.count() > 0 {
				r.fatalf("writes have failed with %s: %v", beside, r.failed.numbers())
			}
			return r.acknowledged.contains(n) && r.consumed.contains(n)
		})
	}
}

func (r *appRun) limitLinks(bytesPerSecond int64) {
	for _, relay := range r.relays {
		relay.BytesPerSecond.Store(bytesPerSecond)
	}
}

// holdRebalance lets the application's JoinGroup wait for longWait. A rebalance waits for a member that has only asked
// for its id, until that member's session ends.
func (r *appRun) holdRebalance() {
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType = appTopic, "consumer"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = int32(longWait.Milliseconds()), 60_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	resp, err := join.RequestWith(r.ctx, r.client)
	r.check(err)
	if resp.ErrorCode != kerr.MemberIDRequired.Code {
		r.fatalf("JoinGroup without an id: %v", kerr.ErrorForCode(resp.ErrorCode))
	}
	guest := r.kgo(kgo.ConsumerGroup(appTopic), kgo.ConsumeTopics(appTopic), kgo.Balancers(kgo.RangeBalancer()), kgo.DisableAutoCommit())
	defer guest.Close()
	for _, state := range []string{"PreparingRebalance", "Stable"} {
		r.await("two members in the state "+state, func() bool {
			groups, _ := kadm.NewClient(r.client).DescribeGroups(r.ctx, appTopic) // the next attempt repeats it
			return groups[appTopic].State == state && len(groups[appTopic].Members) == 2
		})
	}
}
