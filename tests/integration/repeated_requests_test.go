package integration

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
)

// A client loses an answer and repeats its request, at the same coordinator or at its successor. It goes on, and
// clients that were replaced stay fenced.
//
// What a repeated request gets:
//   - InitProducerId without an epoch gets a further epoch or producer id, because nobody has used the first one.
//   - InitProducerId with an epoch gets the first answer, until a transaction begins or another producer takes the id.
//   - EndTxn gets the first answer. So do AddPartitionsToTxn, AddOffsetsToTxn, TxnOffsetCommit, OffsetCommit, SyncGroup
//     and Heartbeat, unless the transaction or the generation has ended.
//   - JoinGroup of a new dynamic member gets another member id. A rebalance waits at most 2 s for the first one.
//   - JoinGroup of a static member gets another member id and the same place. A first copy that arrives after its retry
//     is refused, because its connection is older.
//   - A join of a consumer, streams or share group gets the member's epoch and assignment. The client chooses its
//     member id, so another id shows a second instance. Other heartbeats get the same if they have the previous epoch.
//   - A static leave gets the first answer until the next instance joins. Other leaves get UNKNOWN_MEMBER_ID.
//   - ShareFetch and ShareAcknowledge get an error of the session. Records whose acknowledgement was not stored are
//     delivered again.
//
// Three cases remain, as in Kafka:
//   - In a group that has both protocols, a late copy of a static classic member's JoinGroup can fence that member.
//   - A first JoinGroup before version 4, or a ConsumerGroupHeartbeat of version 0 without a member id, looks like a
//     new client. The first member stays until its session ends.
//   - A coordinator of Apache Kafka does not store a producer's former epoch. An InitProducerId
//     that it has answered cannot be repeated at its successor.
func TestRepeatedRequests(t *testing.T) {
	t.Parallel()
	for name, failover := range map[string]bool{"same coordinator": false, "after a failover": true} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := newRepeater(t, failover, "1")
				for _, cases := range []map[string]func(*repeater){repeatsOfProducers, repeatsOfClassicMembers, repeatsOfModernMembers} {
					for _, c.name = range slices.Sorted(maps.Keys(cases)) {
						cases[c.name](c)
					}
				}
			})
		})
	}
}

// repeater is a client of the broker that coordinates all groups and transactions.
type repeater struct {
	*rig.Ward
	name        string // of the case, and of its group and transactional id
	failover    bool
	coordinator int32
	session     *rig.Session
}

func newRepeater(t *testing.T, failover bool, classicSize string) *repeater {
	c := &repeater{failover: failover, coordinator: 1, Ward: rig.NewWard(t, map[string]string{
		"auto.leader.rebalance.enable": "false",
		"group.max.size":               classicSize, "group.consumer.max.size": "2",
		"group.streams.max.size": "2", "group.share.max.size": "1",
		"group.initial.rebalance.delay.ms": "0", "group.streams.initial.rebalance.delay.ms": "0",
		"group.consumer.assignment.interval.ms": "0", "group.streams.assignment.interval.ms": "0",
	}, nil, nil)}
	for _, topic := range []string{ids.TransactionsTopic, ids.OffsetsTopic, ids.ShareStateTopic} {
		c.Create(topic, 1, "1", 1, 2)
	}
	c.Create("t", 2, "1", 1, 2)
	c.session = c.connect()
	return c
}

func (c *repeater) connect() *rig.Session {
	s := rig.OpenSession(c.T, c.Brokers[c.coordinator].Addr())
	_, err := s.Do(c.Context(), &kmsg.ApiVersionsRequest{})
	rig.Must(c.T, err)
	return s
}

// errorOf returns the error of a response, or of its first partition.
func errorOf(resp kmsg.Response) error {
	if r, ok := resp.(*kmsg.OffsetCommitResponse); ok {
		return kerr.ErrorForCode(r.Topics[0].Partitions[0].ErrorCode)
	}
	if code := reflect.ValueOf(resp).Elem().FieldByName("ErrorCode"); code.IsValid() && code.Int() != 0 {
		return kerr.ErrorForCode(int16(code.Int()))
	}
	if key := kmsg.Key(resp.Key()); key == kmsg.AddPartitionsToTxn || key == kmsg.TxnOffsetCommit {
		return kerr.ErrorForCode(firstCode(resp))
	}
	return nil
}

// ask sends a request until its error is not retriable. The error must be one of `want`, or nil if there are none.
func (c *repeater) ask(req kmsg.Request, want ...error) (resp kmsg.Response) {
	c.Helper()
	what := c.name + ": " + kmsg.NameForKey(req.Key())
	var err error
	rig.Until(c.T, what, func() bool {
		if resp, err = c.session.Do(rig.Context(c.T), req); err != nil {
			c.Fatalf("%s: %v", what, err)
		}
		err = errorOf(resp)
		return slices.Contains(want, err) || !kerr.IsRetriable(err) && err != kerr.ConcurrentTransactions
	})
	if (err != nil || want != nil) && !slices.Contains(want, err) {
		c.Errorf("%s got %v, want %v", what, err, want)
	}
	return resp
}

// reconnect gives up the connection, as a client does that gets no answer.
func (c *repeater) reconnect() {
	if c.failover {
		c.coordinator = 3 - c.coordinator
		electLeader(c.Ward, c.coordinator, ids.TransactionsTopic, ids.OffsetsTopic)
	}
	c.session = c.connect()
}

// repeat loses the answer to a request twice. All three answers must be equal in the given fields.
func (c *repeater) repeat(req kmsg.Request, fields ...string) (resp kmsg.Response) {
	c.Helper()
	first := c.ask(req)
	for range 2 {
		c.reconnect()
		resp = c.ask(req)
		c.wantEqual(first, resp, fields...)
	}
	return resp
}

func (c *repeater) wantEqual(first, again kmsg.Response, fields ...string) {
	c.Helper()
	for _, name := range fields {
		of := func(r kmsg.Response) any { return reflect.ValueOf(r).Elem().FieldByName(name).Interface() }
		if !reflect.DeepEqual(of(first), of(again)) {
			c.Errorf("%s: %s of %T was %+v, and is now %+v", c.name, name, first, of(first), of(again))
		}
	}
}
