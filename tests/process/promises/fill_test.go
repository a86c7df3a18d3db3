package promises

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor/tests/rig"
)

// contents has what the clients of a filled cluster remember. A nil field means that the release could
// not store the item. A new kind of stored data gets a field here, and a step in fill, describe and resume.
type contents struct {
	Written           time.Time
	Idempotent        producer
	Classic, Consumer member
	Committed, Open   *producer `json:",omitempty"`
	Share             *member   `json:",omitempty"`
	// Token is a delegation token of alice. A release with tokens also has ACLs and the audit log.
	Token *token      `json:",omitempty"`
	Later *laterKinds `json:",omitempty"`
	// A release with Safeguards also has schemas and scheduled jobs.
	Safeguards *safeguards `json:",omitempty"`
}

// safeguards describes the data that can be brought back.
type safeguards struct {
	Saved   []string // the cluster at the last run in the folder "backup"
	Deleted []string // the topic that waits for its undeletion
}

type token struct {
	ID   string
	HMAC []byte
}

// password is the password of the SCRAM users alice and bob.
const password = "test-password"

func asAlice() kgo.Opt {
	return kgo.SASL(scram.Auth{User: "alice", Pass: password}.AsSha256Mechanism())
}

func (c *client) createTopic(name string, partitions int32, configs ...string) {
	values := map[string]*string{}
	for _, pair := range configs {
		key, value, _ := strings.Cut(pair, "=")
		values[key] = &value
	}
	_, err := c.adm.CreateTopic(c.ctx, partitions, 1, values, name)
	check(c.t, err)
}

// produce writes each record in its own batch.
func (c *client) produce(records ...*kgo.Record) {
	for _, r := range records {
		check(c.t, c.kgo.ProduceSync(c.ctx, r).FirstErr())
	}
}

func numbered(topic string, from, to int) (records []*kgo.Record) {
	for i := from; i < to; i++ {
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Appendf(nil, "key-%d", i%5), Value: fmt.Appendf(nil, "%s %d", topic, i)})
	}
	return records
}

// fillLogs writes the topics. It is separate from fill so that a restart between them begins a new leader epoch.
func (c *client) fillLogs() {
	const small = "internal.segment.bytes=400"
	c.createTopic("segments", 2, small, "index.interval.bytes=100", "retention.ms=-1")
	c.produce(numbered("segments", 0, 15)...)
	c.produce(&kgo.Record{Topic: "segments", Partition: 1, Key: []byte{0xff, 0}, Value: []byte{0xfe}, Headers: []kgo.RecordHeader{
		{Key: "trace", Value: []byte("abc")}, {Key: "null"}, {Key: "binary", Value: []byte{0xff}}}},
		&kgo.Record{Topic: "segments", Partition: 1, Value: []byte{}})
	_, err := c.adm.UpdatePartitions(c.ctx, 3, "segments") // the third partition stays empty
	check(c.t, err)

	c.createTopic("codecs", 1, "message.timestamp.type=LogAppendTime")
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		connect(c.t, c.addr, kgo.ProducerBatchCompression(codec)).produce(&kgo.Record{Topic: "codecs", Value: []byte(strings.Repeat("squeeze ", 30))})
	}

	c.createTopic("trimmed", 1, small)
	c.produce(numbered("trimmed", 0, 12)...)
	deleted, err := c.adm.DeleteRecords(c.ctx, kadm.Offsets{"trimmed": {0: {Topic: "trimmed", At: 7}}})
	check(c.t, err, deleted.Error())

	c.createTopic("recreated", 1)
	connect(c.t, c.addr).produce(numbered("recreated", 0, 3)...)
	_, err = c.adm.DeleteTopic(c.ctx, "recreated")
	check(c.t, err)
	c.createTopic("recreated", 1)
	connect(c.t, c.addr).produce(numbered("recreated", 3, 4)...)

	// The last record is too large for the segment before it. So the cleaner can reach all other records.
	c.createTopic("compacted", 1, small, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0")
	c.produce(numbered("compacted", 0, 20)...)
	c.produce(&kgo.Record{Topic: "compacted", Key: []byte("key-0")})
	connect(c.t, c.addr, kgo.ProducerBatchCompression(kgo.NoCompression())).produce(
		&kgo.Record{Topic: "compacted", Key: []byte("last"), Value: []byte(strings.Repeat("x", 300))})
	rig.Await(c.t, func() error {
		if n := len(c.read("compacted", 0, 0, 0)); n != 6 {
			return fmt.Errorf("the compacted topic has %d records instead of 6", n)
		}
		return nil
	})
}

// fill writes everything else that the broker can store. The address `logins` has SASL.
func (c *client) fill(logins string) contents {
	k := contents{Written: time.Now().UTC().Truncate(time.Millisecond)}
	c.produce(numbered("segments", 15, 20)...)
	c.createTopic("idempotent", 1)
	k.Idempotent = c.newProducer(nil)
	for sequence := range int32(3) {
		c.send(k.Idempotent, "idempotent", sequence, k.Written, fmt.Sprint("sequence ", sequence))
	}
	c.fillGroups(&k)
	c.fillSettings()
	if c.serves(kmsg.EndTxn) {
		c.fillTransactions(&k)
	}
	if c.serves(kmsg.ShareFetch) {
		c.createTopic("queue", 1)
		c.setConfig(kmsg.ConfigResourceTypeGroupConfig, "workers", "share.auto.offset.reset", "earliest")
		c.produce(numbered("queue", 0, 8)...)
		k.Share = new(c.joinShare("workers", "queue"))
		c.acquire(*k.Share, "queue")
		c.acknowledge(*k.Share, "queue", 0, accept, accept, release, reject, accept) // 5 to 7 stay locked
	}
	if c.serves(kmsg.SASLAuthenticate) {
		c.fillPermissions(&k, logins)
	}
	return k
}

func (c *client) fillGroups(k *contents) {
	k.Classic = c.joinClassic("classic", "segments")
	c.commit(k.Classic, "segments", 3)
	c.commit(k.Classic, "segments", 4)
	k.Consumer = c.joinConsumer("consumer", "segments")
	c.commit(k.Consumer, "segments", 5)
	c.commit(member{Group: "no-members", Epoch: -1}, "trimmed", 8)
	c.commit(member{Group: "deleted", Epoch: -1}, "trimmed", 9)
	_, err := c.adm.DeleteGroup(c.ctx, "deleted")
	check(c.t, err)
}

func (c *client) fillSettings() {
	c.setConfig(kmsg.ConfigResourceTypeTopic, "segments", "max.message.bytes", "5000")
	c.setConfig(kmsg.ConfigResourceTypeBroker, "", "log.retention.bytes", "1000000000")
	c.setConfig(kmsg.ConfigResourceTypeBroker, "1", "message.max.bytes", "20000")
	c.setConfig(kmsg.ConfigResourceTypeGroupConfig, "consumer", "consumer.heartbeat.interval.ms", "7000")
	c.setConfig(kmsg.ConfigResourceTypeClientMetrics, "all", "metrics", "org.apache.kafka.")
	quotas, err := c.adm.AlterClientQuotas(c.ctx, []kadm.AlterClientQuotaEntry{
		{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("alice")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 5e6}}},
		{Entity: kadm.ClientQuotaEntity{{Type: "client-id"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 9e8}}},
		{Entity: kadm.ClientQuotaEntity{{Type: "ip", Name: new("192.0.2.1")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "connection_creation_rate", Value: 10}}}})
	check(c.t, err)
	for _, q := range quotas {
		check(c.t, q.Err)
	}
	users, err := c.adm.AlterUserSCRAMs(c.ctx, nil, []kadm.UpsertSCRAM{
		{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password},
		{User: "bob", Mechanism: kadm.ScramSha512, Iterations: 4097, Password: password}})
	check(c.t, err, users.Error())
}

func (c *client) fillTransactions(k *contents) {
	c.createTopic("transactions", 1)
	k.Committed = new(c.newProducer(new("committed")))
	c.send(*k.Committed, "transactions", 0, k.Written, "committed")
	c.commitInTransaction(*k.Committed, "transactional", "segments", 6)
	c.endTransaction(k.Committed, true)
	aborted := c.newProducer(new("aborted"))
	c.send(aborted, "transactions", 0, k.Written, "aborted")
	c.commitInTransaction(aborted, "transactional", "segments", 7)
	c.endTransaction(&aborted, false)
}

// openTransaction is separate from fill, because a backup waits for open transactions.
func (c *client) openTransaction(k *contents) {
	k.Open = new(c.newProducer(new("open")))
	c.send(*k.Open, "transactions", 0, k.Written, "open")
	c.commitInTransaction(*k.Open, "transactional", "segments", 8)
}

func (c *client) fillPermissions(k *contents, logins string) {
	for _, acl := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:alice").ResourcePatternType(kadm.ACLPatternPrefixed).Topics("seg", "tri").Operations(kadm.OpDescribe),
		kadm.NewACLs().Deny("User:alice").DenyHosts("127.0.0.1").Topics("trimmed").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll),
	} {
		created, err := c.adm.CreateACLs(c.ctx, acl)
		check(c.t, err)
		for _, r := range created {
			check(c.t, r.Err)
		}
	}
	var made kadm.DelegationToken
	rig.Await(c.t, func() (err error) { // a broker may learn of alice later than its controller
		alice := connect(c.t, logins, asAlice())
		made, err = alice.adm.CreateDelegationToken(c.ctx, kadm.CreateDelegationToken{Renewers: []kadm.Principal{{Type: "User", Name: "bob"}}})
		return err
	})
	k.Token = &token{made.TokenID, made.HMAC}
}
