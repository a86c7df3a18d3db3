package api

import (
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/broker/forward"
	"github.com/gregorbroker/gregor/broker/liveconfig"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/distinct"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Metadata, versions 0 to 13: the brokers, the topics, and the leader and replicas of each partition.
// Addresses are those of the listener that the client is connected to.
//
// v0: an empty list requests all topics. v1: null requests all topics, and an empty list requests no
// topics; the response also has racks, the controller and whether a topic is internal. v2: cluster id.
// v3: throttle time. v4: the client can forbid that topics are created automatically. v5: offline
// replicas. v6: the error LISTENER_NOT_FOUND. v7: leader epochs. v8: authorized operations. v9:
// flexible. v10: topic ids in responses. v11: the authorized operations on the cluster were removed.
// v12: topics can be requested by id. v13: an error code for the whole response.
type metadata struct {
	cluster   *Cluster
	config    *liveconfig.Config
	creator   *forward.TopicCreator
	access    *Authorizer
	referrals *referrals
	queues    *sharegroup.Service
}

func metadataHandler(p Parts) Handle {
	m := &metadata{p.Cluster, p.Config, p.Topics, p.Authorizer, p.referrals, p.ShareGroups}
	return Typed(m.handle)
}

func (m *metadata) handle(c *conn.Call, r *kmsg.MetadataRequest) {
	if bad := refuseMetadata(r); bad != nil {
		c.Reply(bad)
		return
	}
	img := m.cluster.Image()
	shared := m.cluster.view(img, c.Listener)
	v := m.withJobOrigins(c, m.referrals.viewFor(c.Conn, shared))
	a := m.access.of(c)
	withOps, clusterOps := r.Version >= 8 && r.IncludeTopicAuthorizedOperations, int32(noOperations)
	if r.Version >= 8 && r.IncludeClusterAuthorizedOperations {
		clusterOps = a.clusterOperations()
	}
	if wantsAllTopics(r) && v == shared {
		key := fullKey{listener: c.Listener, version: r.Version, withOps: withOps, clusterOps: clusterOps, marksLetters: marksLetterTopics(c)}
		if !a.isSuperUser() {
			key.rules, key.client = a.rules, a.rules.Subject(&a.client)
		}
		c.Reply(m.cluster.allTopics(img, v, key))
		return
	}
	w := newMetadataWriter(r.Version, v, withOps, &a)
	w.call = c
	c.DropBody()
	w.b = frame.AppendResponseHeader(nil, apikey.Metadata, r.Version, c.Header.CorrelationID)
	w.brokers(m.cluster.ID)
	w.controller(shared.randomAliveBroker())
	switch byID := requestedIDs(r); {
	case wantsAllTopics(r):
		w.access = a.quiet()
		w.visibleTopics(img, marksLetterTopics(c))
	case len(byID) > 0:
		r.Topics = nil // a request can have 300,000 ids
		writeByID(w, img, withoutUnknownForJava(c, img, byID))
	default:
		m.writeByName(w, img, c, r)
	}
	w.end(clusterOps)
	c.ReplyWithoutCopy(frame.SetSize(w.b), nil)
}

// withJobOrigins adds the fenced brokers from which a worker with librdkafka has got a running job (sharegroup/origins.go).
func (m *metadata) withJobOrigins(c *conn.Call, v *view) *view {
	if len(v.active) == v.cluster.Brokers() || !isLibrdkafka(c.Conn.Software()) {
		return v
	}
	for id := range m.queues.OriginsOf(*c.Owner()) {
		if n := v.node(id); n != nil && n.Fenced && n.reachable {
			own := *v
			own.alive = append(slices.Clip(v.alive), n)
			v = &own
		}
	}
	return v
}

func wantsAllTopics(r *kmsg.MetadataRequest) bool {
	return r.Topics == nil || r.Version == 0 && len(r.Topics) == 0
}

// refuseMetadata returns the error response for a request with fields that its version does not allow.
// It returns nil if the request is valid.
func refuseMetadata(r *kmsg.MetadataRequest) kmsg.Response {
	byID := r.Version >= 12 && slices.ContainsFunc(r.Topics, func(t kmsg.MetadataRequestTopic) bool { return t.TopicID != [16]byte{} })
	for i := range r.Topics {
		t := &r.Topics[i]
		switch {
		case r.Version < 12 && (t.Topic == nil || t.TopicID != [16]byte{}):
			return metadataError(r, kerr.InvalidRequest.Code)
		case t.Topic == nil && !byID: // as in Kafka, which fails on a null name
			return metadataError(r, kerr.UnknownServerError.Code)
		}
	}
	return nil
}

func metadataError(r *kmsg.MetadataRequest, code int16) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.MetadataResponse)
	resp.ControllerID = int32(ids.NoNode)
	for i := range r.Topics {
		t := kmsg.NewMetadataResponseTopic()
		t.ErrorCode, t.Topic, t.TopicID = code, r.Topics[i].Topic, r.Topics[i].TopicID
		if t.Topic == nil {
			t.Topic = new(string)
		}
		resp.Topics = append(resp.Topics, t)
	}
	resp.ErrorCode = code
	return resp
}

// requestedIDs returns the distinct topic ids in the request. If the request contains topic ids, its
// topic names are ignored.
func requestedIDs(r *kmsg.MetadataRequest) []ids.TopicID {
	if r.Version < 12 {
		return nil
	}
	out := make([]ids.TopicID, 0, len(r.Topics))
	for i := range r.Topics {
		id := ids.TopicID(r.Topics[i].TopicID)
		if !id.IsZero() {
			out = append(out, id)
		}
	}
	return distinct.Values(out)
}

// withoutUnknownForJava removes the ids of unknown topics if the client is Java. Its consumer throws on a topic without a
// name, and loses the responses that have arrived at the same time. If one of them answers a heartbeat, it never sends
// another, but keeps reading. Its admin client reports a missing id as UNKNOWN_TOPIC_ID by itself.
func withoutUnknownForJava(c *conn.Call, img *image.Image, byID []ids.TopicID) []ids.TopicID {
	if name, _ := c.Conn.Software(); name != javaClient {
		return byID
	}
	return slices.DeleteFunc(byID, func(id ids.TopicID) bool { return img.Topics.ByID(id) == nil })
}

func writeByID(w *metadataWriter, img *image.Image, byID []ids.TopicID) {
	w.reserve(len(byID), 0)
	w.arrayLen(len(byID))
	for _, id := range byID {
		switch t := img.Topics.ByID(id); {
		case t == nil:
			w.missing(kerr.UnknownTopicID.Code, nil, id)
		case !w.access.topic(opDescribe, t.Name):
			w.denied(nil, id)
		default:
			w.topic(t, t.Internal())
		}
	}
}

// writeByName writes each topic in the request once. If a topic does not exist and may be created
// automatically, writeByName starts to create it. The response contains UNKNOWN_TOPIC_OR_PARTITION for
// every missing topic, even if the topic is being created. The client then asks again.
func (m *metadata) writeByName(w *metadataWriter, img *image.Image, c *conn.Call, r *kmsg.MetadataRequest) {
	names := distinctNames(r)
	nameBytes := 0
	for _, name := range names {
		nameBytes += len(name)
	}
	w.reserve(len(names), nameBytes)
	w.arrayLen(len(names))
	allowed := (r.Version < 4 || r.AllowAutoTopicCreation) && m.config.Now().Bool(prop.AutoCreateTopicsEnable)
	create := names[:0] // overwrites only names that are already in the response
	for i := range names {
		name := &names[i]
		if !w.access.topic(opDescribe, *name) {
			w.denied(name, ids.TopicID{}) // the response does not reveal whether the topic exists
		} else if t := img.Topics.ByName(*name); t != nil {
			w.topic(t, t.Internal())
		} else if allowed && !w.access.quiet().cluster(opCreate) && !w.access.topic(opCreate, *name) {
			w.denied(name, ids.TopicID{})
		} else if configs.CheckTopicName(*name) != nil {
			w.missing(kerr.InvalidTopicException.Code, name, ids.TopicID{})
		} else {
			w.missing(kerr.UnknownTopicOrPartition.Code, name, ids.TopicID{})
			if c.Conn != nil {
				c.Conn.Usage.NameRefusal(kerr.UnknownTopicOrPartition.Code, *name, "")
			}
			create = append(create, *name)
		}
	}
	if len(create) > 0 && allowed {
		from := forward.OriginOf(c)
		m.creator.Create(create, &from)
	}
}

func distinctNames(r *kmsg.MetadataRequest) []string {
	names := make([]string, 0, len(r.Topics))
	for i := range r.Topics {
		names = append(names, *r.Topics[i].Topic)
	}
	return distinct.Values(names)
}

// encoded is a response whose body is already encoded.
type encoded struct {
	kmsg.Response
	body, rest []byte
}

// AppendTo implements kmsg.Response.
func (e *encoded) AppendTo(dst []byte) []byte {
	dst = slices.Grow(dst, len(e.body)+len(e.rest))
	return append(append(dst, e.body...), e.rest...)
}

// fullAnswers caches the encoded responses that list all topics of one image. It is
// replaced when topics or brokers change.
type fullAnswers struct {
	topics  *image.Topics
	cluster *image.Cluster

	mu    sync.Mutex // guards the fields below
	byKey map[fullKey]*fullAnswer
	size  int // of all responses, in bytes
}

type fullKey struct {
	listener     string
	version      int16
	withOps      bool
	clusterOps   int32
	marksLetters bool
	// rules and client determine which topics the response has. For super users, and without an authorizer, they
	// are not set, and the response has all topics.
	rules  *authz.Rules
	client authz.Client
}

// fullAnswer is an encoded response without the controller id, which is written
// between the two parts.
type fullAnswer struct {
	once          sync.Once
	before, after []byte
}

// maxFullAnswers is the size of the cache, in bytes. If it is exceeded, the cache is cleared before the next
// response is added.
const maxFullAnswers = 16 << 20

func (c *Cluster) allTopics(img *image.Image, v *view, key fullKey) kmsg.Response {
	full := c.full.Load()
	if full == nil || full.topics != img.Topics || full.cluster != img.Cluster {
		full = &fullAnswers{topics: img.Topics, cluster: img.Cluster, byKey: map[fullKey]*fullAnswer{}}
		c.full.Store(full)
	}
	a := full.answer(key, func(a *fullAnswer) { c.encodeAll(a, img, v, key) })
	w := newMetadataWriter(key.version, v, key.withOps, &access{})
	w.b = slices.Grow(append([]byte(nil), a.before...), 4)
	w.controller(v.randomAliveBroker())
	resp := kmsg.NewPtrMetadataResponse()
	resp.Version = key.version
	return &encoded{Response: resp, body: w.b, rest: a.after}
}

// answer returns the cached response for the key. If there is none, it calls encode and caches the
// result. After a change, many clients ask at once, and only the first call encodes the response.
func (f *fullAnswers) answer(key fullKey, encode func(*fullAnswer)) *fullAnswer {
	f.mu.Lock()
	a := f.byKey[key]
	if a == nil {
		if f.size > maxFullAnswers && len(f.byKey) >= 8 { // the answers for the listeners and versions of a large cluster must fit
			clear(f.byKey)
			f.size = 0
		}
		a = &fullAnswer{}
		f.byKey[key] = a
	}
	f.mu.Unlock()
	a.once.Do(func() {
		encode(a)
		f.mu.Lock()
		f.size += len(a.before) + len(a.after) + len(key.client.Principal.Groups) + 1000 // the key and the entry of the map
		f.mu.Unlock()
	})
	return a
}

// encodeAll encodes the response for the key.
func (c *Cluster) encodeAll(a *fullAnswer, img *image.Image, v *view, key fullKey) {
	w := newMetadataWriter(key.version, v, key.withOps, &access{rules: key.rules, client: key.client})
	w.brokers(c.ID)
	a.before, w.b = w.b, nil
	w.visibleTopics(img, key.marksLetters)
	w.end(key.clusterOps)
	a.after = slices.Clone(w.b) // the buffer is larger
}
