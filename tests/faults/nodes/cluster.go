package nodes

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/node/inprocess"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// The users of a cluster with logins.
const (
	superUser = "admin"
	appUser   = "app" // ACLs allow everything
)

func ms(d time.Duration) string { return fmt.Sprint(d.Milliseconds()) }

// properties returns the settings of the nodes. In virtual time they have the default timeouts.
func (r *run) properties() map[string]string {
	props := map[string]string{
		"auto.create.topics.enable":       "false",
		"min.insync.replicas":             fmt.Sprint(min(2, r.replicas())),
		"transaction.state.log.min.isr":   fmt.Sprint(min(2, r.replicas())),
		"log.cleaner.backoff.ms":          ms(max(r.timeout/10, r.stretched(100*time.Millisecond))),
		"log.cleaner.dedupe.buffer.size":  "2097152",
		"log.retention.check.interval.ms": ms(r.timeout),
		"gregor.topic.undelete.ms":        ms(10 * r.session()),
		"log.segment.delete.delay.ms":     "100",
		"message.max.bytes":               fmt.Sprint(r.size[recordBytes] + 1<<20),
		"group.min.session.timeout.ms":    "1000",

		"group.share.delivery.count.limit":        fmt.Sprint(deliveryLimit),
		"group.share.min.record.lock.duration.ms": "1000",
		"group.share.max.record.lock.duration.ms": ms(max(time.Minute, 2*r.session())),
		"group.share.record.lock.duration.ms":     ms(r.lock()),

		"group.streams.initial.rebalance.delay.ms": "100",
		"group.streams.num.standby.replicas":       fmt.Sprint(streamsStandbys),
		"group.streams.acceptable.recovery.lag":    "2",
		"group.streams.rack.aware.assignment.tags": "zone",
	}
	for _, kind := range []string{"consumer", "share", "streams"} {
		props["group."+kind+".min.heartbeat.interval.ms"], props["group."+kind+".heartbeat.interval.ms"] = ms(r.timeout/4), ms(r.timeout/4)
		props["group."+kind+".min.session.timeout.ms"], props["group."+kind+".session.timeout.ms"] = "1000", ms(2*r.session())
		props["group."+kind+".max.session.timeout.ms"] = ms(max(time.Minute, 2*r.session()))
		props["group."+kind+".assignment.interval.ms"] = "0"
	}
	props["gregor.fsync.enable"] = strconv.FormatBool(r.size.on(flush))
	if !r.size.on(virtual) {
		maps.Copy(props, r.shortTimeouts())
	}
	return props
}

// shortTimeouts make the nodes notice failures within seconds.
func (r *run) shortTimeouts() map[string]string {
	props := map[string]string{
		"broker.heartbeat.interval.ms": ms(r.timeout / 2), // also the timeout of a heartbeat
		"broker.session.timeout.ms":    ms(r.session()),
		"replica.lag.time.max.ms":      ms(r.session()),
		"replica.fetch.wait.max.ms":    ms(r.timeout / 4),
		"replica.fetch.backoff.ms":     ms(r.timeout / 10),
		"replica.socket.timeout.ms":    ms(2 * r.session()),
		"log.dir.failure.timeout.ms":   ms(2 * r.session()),

		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "500",
	}
	if r.size.on(split) { // as with Kafka's defaults, a broker must find a new active controller well within its session
		props["controller.quorum.fetch.timeout.ms"], props["controller.quorum.request.timeout.ms"] = ms(r.timeout*3/4), ms(r.timeout/2)
	}
	if !r.size.on(memory) { // a real disk is shared with other programs, and must not count as failed because of them
		props["log.dir.failure.timeout.ms"] = ms(5*time.Second + 2*r.session())
	}
	return props
}

func (r *run) startCluster() (err error) {
	if err := r.logs.open(); err != nil {
		return err
	}
	o := cluster.Options{Nodes: r.size[brokers], Controllers: 3 * r.size[split], Properties: r.properties(), TLS: r.size.on(useTLS),
		LogDirs: r.size[logDirs], InMemory: r.size.on(memory), InMemoryNetwork: r.size.on(virtual), SchemaRegistry: r.has(schemasWorkload),
		Log: inprocess.SlogOutput(slog.New(slog.NewTextHandler(r.logs, nil))), Version: inprocess.Version()}
	o.DiskRules = []vfs.Rules{vfs.Ext4, vfs.APFS, vfs.NTFS}[r.size[fileSystem]]
	if r.size.on(virtual) && r.size.on(fast) {
		o.NodeProperties = map[int]map[string]string{}
		for id := 1; id <= o.Nodes+o.Controllers; id++ {
			if r.size[fast] > 1 || id%2 == 1 {
				o.NodeProperties[id] = map[string]string{"gregor.failure.timeout.ms": "2000"}
			}
		}
	}
	if r.hasStore() {
		r.startStore(&o)
	}
	if r.size.on(login) {
		o.Users = []cluster.User{{Name: superUser, Password: load.Secret, Super: true}, {Name: appUser, Password: load.Secret}}
		for _, resource := range []string{"Topic", "Group", "TransactionalId"} {
			o.ACLs = append(o.ACLs, cluster.ACL{User: appUser, Operation: "All", Resource: resource, Name: "*"})
		}
		o.ACLs = append(o.ACLs, cluster.ACL{User: appUser, Operation: "All", Resource: "Cluster", Name: "kafka-cluster"})
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.patience)
	defer cancel()
	if r.cluster, err = cluster.Start(ctx, o); err != nil {
		return err
	}
	r.client = r.newClient(kgo.WithContext(context.Background()), r.as(superUser, load.Secret))
	r.admin = kadm.NewClient(r.client)
	for _, id := range r.cluster.IDs() {
		if err := r.repairDisk(cluster.Disk{Node: id}); err != nil {
			return err
		}
	}
	return r.drawLatencies()
}

// drawLatencies gives each link its own latency, so that messages overtake each other on different paths.
func (r *run) drawLatencies() (err error) {
	if !r.size.on(virtual) {
		return nil
	}
	rnd := random(r.seed, "links")
	instant := random(r.seed, "instant links").IntN(5) == 0 // a node that repeats a request without a pause then stops the clock
	for _, a := range r.cluster.IDs() {
		for b := faultnet.Clients; b < a; b++ {
			if instant && b != faultnet.Clients {
				err = errors.Join(err, r.cluster.SetLink(a, b, faultnet.Link{}))
				continue
			}
			us := logUniform(rnd, max(r.size[latency]/10, 1), r.size[latency])
			err = errors.Join(err, r.cluster.SetLink(a, b, faultnet.Link{Latency: time.Duration(us) * time.Microsecond, BytesPerSecond: 100 << 20}))
		}
	}
	return err
}

// addresses returns the addresses of the brokers.
func (r *run) addresses() (list []string) {
	for _, id := range r.brokers() {
		list = append(list, r.cluster.Addresses(id).Client)
	}
	return list
}

func (r *run) brokers() []int { return r.cluster.IDs()[:r.size[brokers]] }

func (r *run) controllers() []int { return r.cluster.IDs()[r.size[brokers]*r.size[split]:] }

// dial connects a client to a broker.
func (r *run) dial(ctx context.Context, _, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*r.timeout)
	defer cancel()
	nc, err := r.cluster.Dial(ctx, address)
	config := r.cluster.TLSConfig()
	if err != nil { // franz-go repeats AddPartitionsToTxn without a pause, millions of times while a broker is down
		load.Pause(ctx, tick)
	}
	if err != nil || config == nil {
		return nc, err
	}
	config.ServerName, _, _ = net.SplitHostPort(address) // Dial has accepted it
	secure := tls.Client(nc, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		err = errors.Join(err, nc.Close())
		load.Pause(ctx, r.timeout/10) // franz-go would dial again at once, and handshakes would take most of a run's CPU
		return nil, err
	}
	return secure, nil
}

// as returns the option with which a client logs in, if the cluster has logins.
func (r *run) as(user, password string) kgo.Opt {
	if !r.size.on(login) {
		return kgo.ClientID(user)
	}
	return kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism())
}

// options returns the options of all clients. The requests of such a client fail when the readers end.
func (r *run) options(more ...kgo.Opt) []kgo.Opt {
	opts := []kgo.Opt{kgo.SeedBrokers(r.addresses()...), kgo.WithContext(r.reading), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(r.timeout / 10), kgo.MetadataMaxAge(r.session()), kgo.Dialer(r.dial), kgo.RequestTimeoutOverhead(r.timeout),
		kgo.RetryBackoffFn(func(n int) time.Duration { return time.Duration(min(n, 10)) * r.timeout / 50 }),
		kgo.ProduceRequestTimeout(r.timeout), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1), kgo.ProducerLinger(0),
		kgo.FetchMaxWait(r.timeout / 4), kgo.FetchMaxBytes(4 << 20)}
	return append(opts, more...)
}

// newClient returns a client of appUser, unless the options name another user.
func (r *run) newClient(more ...kgo.Opt) *kgo.Client {
	opts := r.options(more...)
	if r.size.on(login) {
		opts = append(opts, r.as(appUser, load.Secret))
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		panic(err) // the options contradict each other
	}
	return cl
}

// unexpected reports an error that no fault explains: a code that Kafka's clients do not retry, or a truncated log.
func (r *run) unexpected(who string, err error) {
	var code *kerr.Error
	var loss *kgo.ErrDataLoss
	if errors.As(err, &code) && !code.Retriable || errors.As(err, &loss) {
		r.violate("client-error: %s: %v", who, err)
	}
}

// metadata asks one broker, or any if id is 0, for some topics, or for all. It uses no cache of the client.
func (r *run) metadata(ctx context.Context, id int, topics ...string) ([]kmsg.MetadataResponseTopic, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	var to kmsg.Requestor = r.client
	if id != 0 {
		to = r.client.Broker(id)
	}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		if id != 0 { // the client forgets a fenced broker
			r.client.ForceMetadataRefresh()
		}
		return nil, err
	}
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return resp.Topics, fmt.Errorf("broker %d, topic %s: %w", id, *t.Topic, err)
		}
	}
	return resp.Topics, nil
}

// inSync waits until every broker says that all partitions have a leader and a complete ISR.
func (r *run) inSync() error {
	return r.await("all replicas to be in sync", func(ctx context.Context) (int, error) {
		for id := 1; id <= r.size[brokers]; id++ {
			topics, err := r.metadata(ctx, id)
			if err != nil {
				return 0, err
			}
			if list := incomplete(topics); len(list) > 0 {
				return len(list), fmt.Errorf("broker %d knows %d incomplete partitions, such as %s", id, len(list), list[0])
			}
		}
		return 0, r.cluster.WaitInSync(ctx)
	})
}

func incomplete(topics []kmsg.MetadataResponseTopic) (list []string) {
	for _, t := range topics {
		for _, p := range t.Partitions {
			if p.Leader < 0 || len(p.ISR) < len(p.Replicas) || len(p.OfflineReplicas) > 0 {
				list = append(list, fmt.Sprintf("%s-%d with leader %d, replicas %v, ISR %v, offline %v", *t.Topic, p.Partition, p.Leader, p.Replicas, p.ISR, p.OfflineReplicas))
			}
		}
	}
	return list
}

func (r *run) activeController() (id int, err error) {
	err = r.retry("the active controller", func(ctx context.Context) error {
		req := kmsg.NewPtrDescribeQuorumRequest()
		req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
		resp, err := req.RequestWith(ctx, r.client)
		if err != nil {
			return err
		} else if resp.ErrorCode != 0 {
			return kerr.ErrorForCode(resp.ErrorCode)
		}
		id = int(resp.Topics[0].Partitions[0].LeaderID)
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	return id, err
}

// createTopic creates a topic, and waits until all brokers know it.
func (r *run) createTopic(t kmsg.CreateTopicsRequestTopic) error {
	return r.retry("the topic "+t.Topic, func(ctx context.Context) error {
		if err := r.requestTopic(ctx, t); err != nil {
			return err
		}
		for id := 1; id <= r.size[brokers]; id++ {
			if _, err := r.metadata(ctx, id, t.Topic); err != nil {
				return err
			}
		}
		return nil
	})
}

// requestTopic asks for a topic once. The topic may exist because the response to an earlier request was lost.
func (r *run) requestTopic(ctx context.Context, t kmsg.CreateTopicsRequestTopic) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics, req.TimeoutMillis = append(req.Topics, t), int32(r.timeout.Milliseconds())
	resp, err := req.RequestWith(ctx, r.client)
	if err != nil || resp.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

// replicated describes a topic with up to three replicas. The configs are names and values in turn.
func (r *run) replicated(name string, partitions int, configs ...string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: int32(partitions), ReplicationFactor: int16(r.replicas())}
	for i := 0; i < len(configs); i += 2 {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: configs[i], Value: &configs[i+1]})
	}
	return t
}
