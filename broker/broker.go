// Package broker combines the parts of a node that serve clients: the replicas, the coordinators, the share
// groups, the registration with the controller, and the requests of the broker listeners (api). A Broker owns
// the metadata image and the current configuration that these parts read. It opens no port.
//
//	b, err := broker.New(options)   // the controller of the node calls b.Publish
//	b.Join(ctx, …)                  // registers, and waits until the broker is unfenced
//	conn.Server.Start(listener, name, b.Handler(), limits)
//	b.HandOver(ctx); b.StopServices(); b.Close(true)
package broker

import (
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/api"
	"github.com/gregorbroker/gregor/broker/coord"
	"github.com/gregorbroker/gregor/broker/fetchsession"
	"github.com/gregorbroker/gregor/broker/forward"
	"github.com/gregorbroker/gregor/broker/lifecycle"
	"github.com/gregorbroker/gregor/broker/liveconfig"
	"github.com/gregorbroker/gregor/broker/quota"
	"github.com/gregorbroker/gregor/broker/registry"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/broker/replica/follower"
	"github.com/gregorbroker/gregor/broker/replica/holds"
	"github.com/gregorbroker/gregor/broker/telemetry"
	"github.com/gregorbroker/gregor/broker/tier"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/loglevels"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// The names of the loggers below Options.Logger.
const (
	ReplicasLogger     = "replicas"
	GroupsLogger       = "groups"
	TransactionsLogger = "transactions"
	SharesLogger       = "shares"
	TierLogger         = "tier"
)

// Options configure a Broker. All are required, unless their comment says otherwise.
type Options struct {
	ID          ids.NodeID
	ClusterID   string
	Incarnation ids.UUID         // a random id of this run of the node
	Endpoints   []image.Endpoint // the advertised listeners
	Config      *configs.Values  // the static configuration
	// ExpandPasswords is liveconfig.Options.ExpandPasswords, and CheckConfig is api.Parts.CheckConfig.
	ExpandPasswords func(props map[string]string) (map[string]string, error)
	CheckConfig     func(*configs.Values) error
	SessionBytes    int64 // limits the memory of fetch sessions; 0 = only their number is limited
	Fetchers        int   // for follower.New
	// Tables count what clients create. The logs already use the table of producers.
	Tables      fair.Tables
	TableLimits fair.Limits // apply unless gregor.client.state.max.bytes is set

	FS   vfs.FS
	Logs *logdir.Set // Close closes them
	Now  func() time.Time
	// ExpiryTime returns the time, in ms since 1970, by which data may be deleted. It is earlier than Now while the clocks are in doubt.
	ExpiryTime func() int64
	// Store replaces the remote store that the configuration names. It may be nil.
	Store objects.Store

	Links       forward.Links // to the active controller
	InterBroker string        // the listener of other brokers to which this one connects
	// Security and Connect are those of the connections to other brokers.
	Security *conn.Security
	Connect  conn.ConnectFunc
	// ConnectSelf opens a connection to this broker's handler, whose requests need no permissions.
	ConnectSelf conn.DialFunc

	KRaftVersion func() int16       // the finalized level of kraft.version
	OtherHistory func() error       // see api.Cluster
	Requests     func() int64       // the requests that the broker's listeners have received, weighted by their size
	Authorizer   *api.Authorizer    // nil = clients may do everything
	Calls        *api.Calls         // see api.Parts
	Auditor      api.RequestAuditor // may be nil
	Logger       *zap.Logger
	Loggers      *loglevels.Levels
}

// Broker is safe for concurrent use.
type Broker struct {
	o        Options
	image    atomic.Pointer[image.Image]
	applied  atomic.Pointer[image.Image]
	config   *liveconfig.Config
	progress metadataProgress
	reach    *reach

	replicas      *replica.Manager
	tier          *tier.Manager // nil without tiered storage
	storage       *remote.Storage
	schemas       *registry.Store
	lifecycle     *lifecycle.Manager
	groups        *coord.Groups
	txns          *coord.Transactions
	shares        *coord.ShareStates
	claims        *coord.Claims
	holds         *coord.Holds
	lags          *lagSampler
	readers       *sharegroup.Service // share groups that read from this broker
	sessions      *fetchsession.Cache
	tableLimits   atomic.Pointer[fair.Limits]
	quotas        *quota.Service
	telemetry     *telemetry.Service
	clientMetrics *telemetry.Forwarder // nil unless gregor.client.metrics.otlp.url is set
	handler       *api.Server

	joining      atomic.Bool // Join was called
	stopServices sync.Once
}

// New creates a broker without starting it. After an error, the logs are still open.
func New(o Options) (*Broker, error) {
	v := o.Config
	b := &Broker{o: o, config: liveconfig.New(liveconfig.Options{Node: o.ID, Static: v, ExpandPasswords: o.ExpandPasswords})}
	b.reach = newReach(b)
	b.image.Store(image.Empty())
	b.applied.Store(b.Image())
	newFetchers := func(h replica.Host) replica.Fetchers { return follower.New(h, o.Fetchers) }
	b.replicas = replica.New(replica.Options{Node: o.ID, FS: o.FS, Logs: o.Logs, Clock: b.nowMs, Monotonic: monotonicMs,
		Broker: b.config.Now(), NewFetchers: newFetchers,
		Controller: o.Links.Reports, BrokerEpoch: b.epoch, DialBroker: b.dialBroker, Requests: o.Requests, Logger: o.Logger.Named(ReplicasLogger)})
	if err := b.openRemoteStorage(); err != nil {
		return nil, err
	}
	b.schemas = registry.New(registry.Options{Image: b.Image, Config: b.config.Now, Dial: b.dialCoordinator("registry"),
		Controller: o.Links.Topics, Now: o.Now, Logger: o.Logger, CacheBytes: o.SessionBytes})
	b.lifecycle = b.newLifecycle()
	topics := b.newTopicCreator(nil)
	producerIDs := forward.NewProducerIDs(o.Links.Reports, int32(o.ID), b.epoch, ms(v.Int(prop.RequestTimeoutMs)), o.Logger)
	b.newCoordinators(topics, producerIDs)
	b.lags = newLagSampler(b)
	b.quotas = quota.New(quota.Settings{Samples: int(v.Int(prop.QuotaWindowNum)), PeriodMs: 1000 * int64(v.Int(prop.QuotaWindowSizeSeconds))}, monotonicMs)
	if url := v.String(prop.GregorClientMetricsOTLPURL); url != "" {
		headers, _ := configs.ParseHeaders(v.Secret(prop.GregorClientMetricsOTLPHeaders)) // config.Load has already refused invalid values
		b.clientMetrics = telemetry.NewForwarder(url, headers, o.Logger)
	}
	b.telemetry = telemetry.New(v.Int(prop.TelemetryMaxBytes), monotonicMs, b.clientMetrics)
	// The replicas get every key, because most keys are defaults of topics.
	b.config.Subscribe(b.replicas.SetBroker)
	b.config.Subscribe(b.cordon, prop.CordonedLogDirs)
	b.tableLimits.Store(&b.o.TableLimits)
	b.config.Subscribe(b.limitClientState, prop.GregorClientStateMaxBytes)
	b.limitClientState(v)
	var err error
	if b.handler, err = b.newHandler(topics, producerIDs); err != nil {
		b.StopServices()
		return nil, err
	}
	return b, nil
}

// newTopicCreator returns a creator of topics that have the given configuration; nil = the defaults.
func (b *Broker) newTopicCreator(config map[string]string) *forward.TopicCreator {
	spec := func(topic string) configs.TopicSpec {
		s := forward.SpecOf(b.config.Now(), topic)
		if config != nil {
			s.Configs = config
		}
		return s
	}
	return forward.NewTopicCreator(b.o.Links.Topics, spec, func() int { return b.Image().Cluster.Brokers() }, b.o.Logger)
}

func (b *Broker) newCoordinators(topics *forward.TopicCreator, producerIDs *forward.ProducerIDs) {
	log := b.o.Logger
	self := coord.Broker{Node: b.o.ID, Replicas: b.replicas, Image: b.Image, Config: b.config.Now, Now: b.o.Now, ExpiryTime: b.o.ExpiryTime, Tables: b.o.Tables}
	b.shares = coord.NewShareStates(coord.ShareOptions{Broker: self, Dial: b.dialCoordinator("share"),
		CreateTopic: func() { topics.Create([]string{ids.ShareStateTopic}, nil) }, Logger: log.Named(SharesLogger)})
	b.holds = coord.NewHolds(self, b.shares, b.o.Links.Requests.Do, log.Named(SharesLogger))
	b.claims = coord.NewClaims(self, b.dialCoordinator("claims"))
	b.groups = coord.NewGroups(coord.GroupOptions{Broker: self, States: b.shares.Persister, Claims: b.claims.Send,
		Dial: b.dialCoordinator("groups"), Logger: log.Named(GroupsLogger)})
	b.txns = coord.NewTransactions(coord.TransactionOptions{Broker: self, Groups: b.groups, IDs: producerIDs,
		Dial: b.dialCoordinator("txn"), Logger: log.Named(TransactionsLogger)})
	letterTopics := b.newTopicCreator(map[string]string{"errors.deadletterqueue.group.enable": "true", "message.timestamp.type": "CreateTime"})
	letters := coord.NewDeadLetters(coord.DeadLetterOptions{Broker: self, States: b.shares,
		CreateTopic: func(topic string) { letterTopics.Create([]string{topic}, nil) }, Logger: log.Named(SharesLogger)})
	b.readers = coord.NewShareGroups(self, b.shares.Persister, b.claims, letters, monotonicMs)
	b.readers.KeptTopicsChanged = b.lifecycle.HeartbeatNow
	b.claims.Connect(b.groups, b.readers)
}

func (b *Broker) newHandler(topics *forward.TopicCreator, producerIDs *forward.ProducerIDs) (*api.Server, error) {
	o, v := b.o, b.o.Config
	b.sessions = fetchsession.New(int(v.Int(prop.MaxIncrementalFetchSessionCacheSlots)), monotonicMs)
	if o.SessionBytes > 0 {
		b.sessions.FitInto(o.SessionBytes)
	}
	return api.New(api.Parts{
		Node: o.ID, Logger: o.Logger, UnstableVersions: v.Bool(prop.UnstableAPIVersionsEnable),
		Replicas: b.replicas, Tier: b.tier, Schemas: b.schemas, Calls: o.Calls,
		Sessions: b.sessions, Producers: o.Tables.Producers,
		Fetch: api.FetchConfig{MaxBytes: v.Int(prop.FetchMaxBytes), Rack: v.String(prop.BrokerRack),
			RackAware: v.String(prop.ReplicaSelectorClass) == configs.RackAwareSelector, WaitingBytes: 2 * o.SessionBytes},
		ProducerIDs: producerIDs, Transactions: b.txns,
		Cluster: &api.Cluster{ID: o.ClusterID, Image: b.Image, AsServed: b.replicas.AsServed, KRaftVersion: o.KRaftVersion, OtherHistory: o.OtherHistory,
			Impaired: b.replicas.Impairments.Findings, HasLease: b.replicas.HasLease, FormerMirrorSource: b.replicas.FormerMirrorSource},
		Config: b.config, CheckConfig: o.CheckConfig, Forward: o.Links.Requests, ForwardElections: o.Links.Elections,
		Topics: topics, InternalTopics: forward.NewInternalTopics(o.Links.Topics, o.Logger.Named(GroupsLogger)),
		Groups: b.groups, ShareStates: b.shares, Holds: b.holds, Quotas: b.quotas, Telemetry: b.telemetry,
		ShareGroups: b.readers, Claims: b.claims.Receive, Loggers: o.Loggers, Authorizer: o.Authorizer, Auditor: o.Auditor,
	})
}

// Publish applies a new metadata image; it is an image.Publisher. The replica manager comes before the coordinators, which use
// its partitions. The lifecycle comes last, because it reports that this broker has applied the image.
func (b *Broker) Publish(d *image.Delta, img *image.Image) {
	defer b.progress.begin()()
	b.config.Update(img)                  // before the image, because responses are cached by image
	b.replicas.ApplyMirrorSources(d, img) // before the image, because clients rely on the value that they see
	b.holds.Apply(d, img)                 // before the image, because a client that has seen a new queue expects its holds
	b.image.Store(img)
	b.reach.publish(d, img)
	if d.Cluster() != nil {
		b.limitClientState(b.config.Now())
	}
	b.recordStops(d) // before the replicas, which take over the partitions of these brokers
	b.replicas.Apply(d, img)
	b.groups.Apply(d, img)
	b.shares.Apply(d, img)
	if d.Topics() != nil {
		b.readers.Resign(func(k deliverystate.Key, epoch ids.LeaderEpoch) bool {
			p, err := b.replicas.GetByID(k.TopicID, k.Partition)
			return err == nil && p.May(authority.Lead, epoch) == nil
		})
	}
	b.announcePauses(d)
	b.quotas.Apply(d, img)
	b.telemetry.Apply(d, img)
	b.config.Notify()
	b.lifecycle.Publish(d, img)
	b.applied.Store(img)
	if b.tier != nil {
		b.tier.Apply(d, img)
	}
}

// Image returns the metadata that the broker serves. The replicas may still be applying it.
func (b *Broker) Image() *image.Image { return b.image.Load() }

// Applied returns the latest image that all parts of the broker have applied.
func (b *Broker) Applied() *image.Image { return b.applied.Load() }

// Config returns the current configuration.
func (b *Broker) Config() *liveconfig.Config { return b.config }

// Handler returns the handler for broker listeners.
func (b *Broker) Handler() conn.Handler { return b.handler }

// Schemas returns the broker's copy of the schema registry.
func (b *Broker) Schemas() *registry.Store { return b.schemas }

// Quotas returns the limits of clients, which the listeners enforce.
func (b *Broker) Quotas() *quota.Service { return b.quotas }

func (b *Broker) nowMs() int64 { return b.o.Now().UnixMilli() }

// monotonicMs returns a time in ms that does not jump when the system time is changed.
func monotonicMs() int64 { return time.Since(bubble.Epoch).Milliseconds() }

func ms(n int32) time.Duration { return time.Duration(n) * time.Millisecond }

// Holds returns the stored holds, and the start offsets of the queues as they were within the last minute.
func (b *Broker) Holds() *holds.Table { return b.replicas.Held.Table() }
