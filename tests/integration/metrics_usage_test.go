package integration

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/careless"
)

var rackOfBroker = map[int]string{1: "a", 2: "b", 3: "c"}

func inThreeRacks(o rig.Options) rig.Options {
	o.Nodes, o.NodeProperties = 3, map[int]map[string]string{}
	for id, rack := range rackOfBroker {
		o.NodeProperties[id] = map[string]string{"broker.rack": rack}
	}
	return o
}

// movedBytes computes the series that each broker must have from what the clients see.
type movedBytes struct {
	*rig.Rig
	topics map[[16]byte]string

	mu       sync.Mutex
	byBroker map[int]series
	stored   map[string]float64 // by topic
}

// of returns the series of a broker's current run.
func (m *movedBytes) of(broker int) series {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.byBroker[broker]
}

func (m *movedBytes) add(to series, bytes int, format string, labels ...any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if bytes > 0 {
		to[fmt.Sprintf(format, labels...)] += float64(bytes)
	}
}

const rackSeries = `gregor_rack_bytes_total{from_rack=%q,to_rack=%q,traffic=%q}`

// OnProduceBatchWritten notes that the leader has stored a batch, which each of the other brokers must get once.
func (m *movedBytes) OnProduceBatchWritten(leader kgo.BrokerMetadata, topic string, _ int32, batch kgo.ProduceBatchMetrics) {
	const header = 61
	id, bytes := int(leader.NodeID), header+batch.CompressedBytes
	for follower, rack := range rackOfBroker {
		if follower != id {
			m.add(m.of(id), bytes, rackSeries, rackOfBroker[id], rack, "replication")
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stored[topic] += float64(bytes)
}

// client returns a client whose connections are tapped. The brokers must count its bytes under the given rack.
func (m *movedBytes) client(user, rack string, options ...kgo.Opt) *kgo.Client {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		nc, err := m.Dial(ctx, address)
		if err != nil {
			return nil, err
		}
		tap := &tappedConn{Conn: nc, moved: m, user: user, rack: rack, asked: map[uint32]kmsg.Request{}}
		for id := range rackOfBroker {
			if m.Addr(id) == address {
				tap.broker, tap.want = id, m.of(id)
			}
		}
		return tap, nil
	}
	return m.NewClient(append(options, kgo.SASL(rig.Scram256(user, "secret")), kgo.Dialer(dial), kgo.WithHooks(m))...)
}

// restart starts a broker that is down. Its counters begin at 0. The other brokers may send it a batch twice, once
// before they notice its end, so its share of the replication is taken from their counters of all followers.
func (m *movedBytes) restart(broker int) {
	m.mu.Lock()
	m.byBroker[broker] = series{}
	m.mu.Unlock()
	m.Restart(broker)
	m.Must(m.WaitInSync(m.Ctx))
	for id, rack := range rackOfBroker {
		if id == broker {
			continue
		}
		repeated := scrape(m.Rig, id)["kafka_server_brokertopicmetrics_replicationbytesout_total"]
		m.mu.Lock()
		for _, to := range rackOfBroker {
			repeated -= m.byBroker[id][fmt.Sprintf(rackSeries, rack, to, "replication")]
		}
		m.mu.Unlock()
		m.add(m.of(id), int(repeated), rackSeries, rack, rackOfBroker[broker], "replication")
	}
}

// compare waits until each broker has exactly the expected series, and stores all bytes of each topic.
func (m *movedBytes) compare() {
	m.T.Helper()
	m.Await(func() error {
		for id := range rackOfBroker {
			got, stored := series{}, map[string]float64{}
			for name, value := range scrape(m.Rig, id) {
				if strings.HasPrefix(name, "gregor_user_bytes_") || strings.HasPrefix(name, "gregor_rack_bytes_") {
					got[name] = value
				} else if _, topic, _ := strings.Cut(name, `topic="team-`); topic != "" && strings.HasPrefix(name, "kafka_log_log_size{") {
					stored["team-"+strings.TrimSuffix(topic, `"}`)] += value
				}
			}
			m.mu.Lock()
			want, wantStored := maps.Clone(m.byBroker[id]), maps.Clone(m.stored)
			m.mu.Unlock()
			if !maps.Equal(got, want) || !maps.Equal(stored, wantStored) {
				return fmt.Errorf("broker %d has\n%v and stores %v, want\n%v and %v", id, got, stored, want, wantStored)
			}
		}
		return nil
	})
}

// tappedConn decodes the requests and responses that have records. It also sees the batches that a client repeats.
type tappedConn struct {
	net.Conn
	moved      *movedBytes
	broker     int
	want       series // of the run that has accepted the connection
	user, rack string

	mu             sync.Mutex
	sent, received []byte
	asked          map[uint32]kmsg.Request // by correlation id
}

// eachFrame passes the complete frames to f, and returns the rest.
func eachFrame(stream []byte, f func(frame []byte)) []byte {
	for len(stream) >= 4 && len(stream) >= 4+int(binary.BigEndian.Uint32(stream)) {
		end := 4 + binary.BigEndian.Uint32(stream)
		f(stream[4:end])
		stream = stream[end:]
	}
	return stream
}

func (c *tappedConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	c.sent = eachFrame(append(c.sent, b...), c.request) // before the write, so that the response cannot overtake it
	c.mu.Unlock()
	return c.Conn.Write(b)
}

func (c *tappedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.received = eachFrame(append(c.received, b[:n]...), c.response)
	return n, err
}

func (c *tappedConn) request(frame []byte) {
	req := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(frame)))
	req.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
	c.asked[binary.BigEndian.Uint32(frame[4:])] = req
	if produce, ok := req.(*kmsg.ProduceRequest); ok {
		const fixed = 11 // bytes of the header without the client id
		if err := produce.ReadFrom(frame[fixed+binary.BigEndian.Uint16(frame[8:]):]); err != nil {
			c.moved.T.Error(err)
		}
		for _, t := range produce.Topics {
			for _, p := range t.Partitions {
				c.moved.add(c.want, len(p.Records), `gregor_user_bytes_in_total{topic=%q,user=%q}`, c.moved.topics[t.TopicID], c.user)
				c.moved.add(c.want, len(p.Records), rackSeries, c.rack, rackOfBroker[c.broker], "produce")
			}
		}
	}
}

func (c *tappedConn) response(frame []byte) {
	resp := c.asked[binary.BigEndian.Uint32(frame)].ResponseKind()
	if key := kmsg.Key(resp.Key()); key != kmsg.Fetch && key != kmsg.ShareFetch {
		return
	}
	if err := resp.ReadFrom(frame[5:]); err != nil {
		c.moved.T.Error(err)
	}
	count := func(topic [16]byte, records []byte) {
		c.moved.add(c.want, len(records), `gregor_user_bytes_out_total{topic=%q,user=%q}`, c.moved.topics[topic], c.user)
		c.moved.add(c.want, len(records), rackSeries, rackOfBroker[c.broker], c.rack, "consume")
	}
	switch resp := resp.(type) {
	case *kmsg.FetchResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				count(t.TopicID, p.RecordBatches)
			}
		}
	case *kmsg.ShareFetchResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				count(t.TopicID, p.Records)
			}
		}
	}
}

func TestCountersAreTheBytesThatClientsHaveMoved(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const orders, invoices = "team-shop.orders", "team-billing.invoices"
		// The internal topics have one replica, so that only the clients' batches are replicated.
		o := inThreeRacks(rig.Options{Controllers: 1, Properties: map[string]string{"gregor.http.allow.anonymous": "true",
			"replica.selector.class": configs.RackAwareSelector, "auto.leader.rebalance.enable": "false",
			"offsets.topic.replication.factor": "1", "share.coordinator.state.topic.replication.factor": "1",
			"share.coordinator.state.topic.min.isr": "1"}})
		for _, name := range []string{"admin", "shop", "billing", "search", "mailer"} {
			o.Users = append(o.Users, rig.User{Name: name, Password: "secret"})
		}
		c := startMonitored(t, o)
		c.Client = c.NewClient(kgo.SASL(rig.Scram256("admin", "secret")))
		c.Admin = kadm.NewClient(c.Client)
		m := &movedBytes{Rig: c, topics: map[[16]byte]string{}, byBroker: map[int]series{1: {}, 2: {}, 3: {}}, stored: map[string]float64{}}
		for _, topic := range []string{orders, invoices} {
			m.topics[c.CreateTopic(topic, nil, []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})] = topic
		}
		const perTopic = 6
		shop, billing := m.client("shop", "unknown", kgo.Rack("a")), m.client("billing", "unknown")
		consumers := map[*kgo.Client]int{
			m.client("billing", "b", kgo.ConsumeTopics(orders), kgo.Rack("b")):                   perTopic,
			m.client("search", "far", kgo.ConsumeTopics(orders, invoices), kgo.Rack("far")):      2 * perTopic,
			m.client("shop", "unknown", kgo.ConsumeTopics(invoices), kgo.ClientID("statistics")): perTopic,
		}
		poll := func(consumer *kgo.Client, records int) {
			for ; records > 0; c.Must(c.Ctx.Err()) {
				records -= consumer.PollFetches(c.Ctx).NumRecords()
			}
		}
		moveBytes := func(size int) {
			for i := range int32(perTopic) {
				c.Must(shop.ProduceSync(c.Ctx, &kgo.Record{Topic: orders, Partition: i % 3, Value: make([]byte, size+int(i))}).FirstErr())
				c.Must(billing.ProduceSync(c.Ctx, &kgo.Record{Topic: invoices, Partition: i % 3, Value: make([]byte, 7*size)}).FirstErr())
			}
			for consumer, records := range consumers {
				poll(consumer, records)
			}
		}

		moveBytes(100)
		c.ConfigureGroup("queue", "share.auto.offset.reset", "earliest")
		worker := m.client("mailer", "unknown", kgo.ShareGroup("queue"), kgo.ConsumeTopics(invoices))
		poll(worker, perTopic)
		worker.Close() // its bytes stay
		m.compare()

		c.Kill(1)
		moveBytes(1000)
		m.restart(1)
		m.compare()

		c.Stop(2)
		m.restart(2)
		moveBytes(3000)
		m.compare()

		_, err := c.Admin.DeleteTopic(c.Ctx, invoices)
		c.Must(err)
		m.mu.Lock()
		for _, want := range m.byBroker {
			maps.DeleteFunc(want, func(name string, _ float64) bool { return strings.Contains(name, invoices) })
		}
		delete(m.stored, invoices)
		m.mu.Unlock()
		m.compare()
	})
}

func TestDoctorNamesALargeConsumerWithoutARack(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, inThreeRacks(rig.Options{}))
		id := c.CreateTopic("orders", nil, []int32{1, 2, 3})
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "orders", Value: make([]byte, 600_000)}).FirstErr())
		for name, rack := range map[string]string{"search": "", "billing": "a"} {
			consumer := c.NewClient(kgo.ClientID(name))
			startCareless(c, "load", func(ctx context.Context, _ *careless.Application, _ int64) error {
				req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
				req.Rack, p.PartitionMaxBytes = rack, 1<<20
				req.Topics = []kmsg.FetchRequestTopic{{TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
				_, err := req.RequestWith(ctx, consumer.Broker(1))
				return err
			}, 500*time.Millisecond)
		}
		out := awaitDoctorText(c, `(?s)client id search.* it reads 1\.\d MB/s without client\.rack.*\(a, b, c\).*RackAwareReplicaSelector`)
		if strings.Contains(out, "billing") {
			t.Error("doctor names the consumer that has a rack")
		}
	})
}
