package promises

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/share"
)

// description collects what a broker answers about its stored data, one line for each item. It leaves out
// what a restart changes, such as the current leader epoch.
type description struct {
	*client
	lines []string
	// asSaved describes the first unfinished job of a queue, which a backup saves. The stored start may be before it.
	asSaved bool
}

func (d *description) add(format string, args ...any) {
	d.lines = append(d.lines, fmt.Sprintf(format, args...))
}

// describe returns the sorted lines. The address `logins` has SASL.
func (c *client) describe(k contents, logins string) []string {
	d := &description{client: c}
	d.topics()
	d.groups()
	d.settings()
	if k.Open != nil {
		d.transactions()
	}
	if k.Share != nil {
		d.shareGroup(k.Share.Group)
	}
	if k.Token != nil {
		d.permissions(logins)
	}
	if k.Later != nil {
		d.laterKinds(k.Later)
	}
	if k.Safeguards != nil {
		d.schemas()
		d.deletedTopics()
		d.configs(kmsg.ConfigResourceTypeGroupConfig, "reminders", kmsg.ConfigSourceGroupConfig)
	}
	slices.Sort(d.lines)
	return d.lines
}

func (d *description) topics() {
	m, err := d.adm.Metadata(d.ctx)
	check(d.t, err, m.Topics.Error())
	d.add("cluster %s", m.Cluster)
	for _, t := range m.Topics {
		d.add("topic %s id=%s partitions=%d", t.Topic, t.ID, len(t.Partitions))
		d.configs(kmsg.ConfigResourceTypeTopic, t.Topic, kmsg.ConfigSourceDynamicTopicConfig)
		// __remote_log_metadata is not marked as internal, and crowd has too many records.
		if !strings.HasPrefix(t.Topic, "__") && t.Topic != "crowd" {
			for _, p := range t.Partitions {
				d.partition(t.Topic, p.Partition)
			}
		}
	}
}

func (d *description) partition(topic string, partition int32) {
	start := d.listOffset(topic, partition, -2)
	ends := d.fetch(topic, partition, start, 1)
	d.add("partition %s-%d start=%d stable=%d end=%d", topic, partition, start, ends.LastStableOffset, ends.HighWatermark)
	committed := map[int64]bool{}
	for _, r := range d.read(topic, partition, start, 1) {
		committed[r.Offset] = true
	}
	epochs := map[int32]bool{}
	for _, r := range d.read(topic, partition, start, 0) {
		var headers []string
		for _, h := range r.Headers {
			headers = append(headers, h.Key+"="+quote(h.Value))
		}
		d.add("record %s-%d %03d key=%s value=%s headers=%v time=%d/%d firstAtThatTime=%d codec=%d epoch=%d producer=%d/%d", topic, partition, r.Offset,
			quote(r.Key), quote(r.Value), headers, r.Timestamp.UnixMilli(), r.Attrs.TimestampType(), d.listOffset(topic, partition, r.Timestamp.UnixMilli()),
			r.Attrs.CompressionType(), r.LeaderEpoch, r.ProducerID, r.ProducerEpoch)
		if !committed[r.Offset] {
			d.add("uncommitted %s-%d %03d", topic, partition, r.Offset)
		}
		epochs[r.LeaderEpoch] = true
	}
	for epoch := range epochs {
		req := kmsg.NewPtrOffsetForLeaderEpochRequest()
		req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: topic,
			Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{Partition: partition, CurrentLeaderEpoch: -1, LeaderEpoch: epoch}}}}
		resp := ask(d.client, req, func(r *kmsg.OffsetForLeaderEpochResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		d.add("epoch %s-%d %d end=%d", topic, partition, epoch, resp.Topics[0].Partitions[0].EndOffset)
	}
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{partition}}}
	resp := ask(d.client, req, func(r *kmsg.DescribeProducersResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	for _, p := range resp.Topics[0].Partitions[0].ActiveProducers {
		d.add("producer %s-%d %d/%d sequence=%d transactionStart=%d", topic, partition, p.ProducerID, p.ProducerEpoch, p.LastSequence, p.CurrentTxnStartOffset)
	}
}

func quote(b []byte) string {
	if b == nil {
		return "null"
	}
	return fmt.Sprintf("%+q", b)
}

func (c *client) listOffset(topic string, partition int32, timestamp int64) int64 {
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = partition, timestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	return ask(c, req, func(r *kmsg.ListOffsetsResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }).Topics[0].Partitions[0].Offset
}

// configs adds the keys of a resource that have the given source.
func (d *description) configs(kind kmsg.ConfigResourceType, name string, source kmsg.ConfigSource) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
	for _, c := range ask(d.client, req, func(r *kmsg.DescribeConfigsResponse) int16 { return r.Resources[0].ErrorCode }).Resources[0].Configs {
		setByNode := c.Name == "gregor.remote.storage.owner" || c.Name == "gregor.registry.highest.id" || c.Name == "gregor.share.queue" // at any time
		if c.Source == source && !setByNode {
			d.add("config %d %q %s=%s", kind, name, c.Name, text(c.Value))
		}
	}
}

func text(s *string) string {
	if s == nil {
		return "null"
	}
	return *s
}

func (d *description) groups() {
	for _, g := range ask(d.client, kmsg.NewPtrListGroupsRequest(), func(r *kmsg.ListGroupsResponse) int16 { return r.ErrorCode }).Groups {
		d.add("group %s type=%s protocol=%q state=%s", g.Group, g.GroupType, g.ProtocolType, g.GroupState)
		switch g.GroupType {
		case "share":
			continue
		case "classic":
			req := &kmsg.DescribeGroupsRequest{Groups: []string{g.Group}}
			described := ask(d.client, req, func(r *kmsg.DescribeGroupsResponse) int16 { return r.Groups[0].ErrorCode }).Groups[0]
			for _, m := range described.Members {
				d.add("member %s %s instance=%s client=%s assignor=%s subscription=%x assignment=%x", g.Group, m.MemberID, text(m.InstanceID), m.ClientID,
					described.Protocol, m.ProtocolMetadata, m.MemberAssignment)
			}
		case "consumer":
			req := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.Group}}
			described := ask(d.client, req, func(r *kmsg.ConsumerGroupDescribeResponse) int16 { return r.Groups[0].ErrorCode }).Groups[0]
			for _, m := range described.Members {
				for _, t := range m.Assignment.TopicPartitions {
					d.add("member %s %s epoch=%d/%d rack=%s client=%s subscription=%v assignment=%s%v", g.Group, m.MemberID, m.MemberEpoch, described.Epoch,
						text(m.RackID), m.ClientID, m.SubscribedTopics, t.Topic, slices.Sorted(slices.Values(t.Partitions)))
				}
			}
		}
		offsets, err := d.adm.FetchOffsets(d.ctx, g.Group)
		check(d.t, err, offsets.Error())
		offsets.Each(func(o kadm.OffsetResponse) {
			d.add("offset %s %s-%d %d epoch=%d metadata=%q", g.Group, o.Topic, o.Partition, o.At, o.LeaderEpoch, o.Metadata)
		})
	}
}

func (d *description) settings() {
	d.configs(kmsg.ConfigResourceTypeBroker, "", kmsg.ConfigSourceDynamicDefaultBrokerConfig)
	d.configs(kmsg.ConfigResourceTypeBroker, "1", kmsg.ConfigSourceDynamicBrokerConfig)
	d.configs(kmsg.ConfigResourceTypeGroupConfig, "consumer", kmsg.ConfigSourceGroupConfig)
	d.configs(kmsg.ConfigResourceTypeGroupConfig, "workers", kmsg.ConfigSourceGroupConfig)
	d.configs(kmsg.ConfigResourceTypeClientMetrics, "all", kmsg.ConfigSourceClientMetricsConfig)
	quotas, err := d.adm.DescribeClientQuotas(d.ctx, false, nil)
	check(d.t, err)
	for _, q := range quotas {
		d.add("quota %s %s", q.Entity, q.Values)
	}
	users, err := d.adm.DescribeUserSCRAMs(d.ctx)
	check(d.t, err, users.Error())
	for _, u := range users {
		d.add("user %s %v", u.User, u.CredInfos)
	}
	for _, f := range d.apiVersionsResponse().FinalizedFeatures {
		d.add("feature %s=%d", f.Name, f.MaxVersionLevel)
	}
}

func (d *description) transactions() {
	listed := ask(d.client, kmsg.NewPtrListTransactionsRequest(), func(r *kmsg.ListTransactionsResponse) int16 { return r.ErrorCode })
	for _, l := range listed.TransactionStates {
		all, err := d.adm.DescribeTransactions(d.ctx, l.TransactionalID)
		t := all[l.TransactionalID]
		check(d.t, err, t.Err)
		d.add("transaction %s %s producer=%d/%d timeout=%d start=%d topics=%v", t.TxnID, t.State, t.ProducerID, t.ProducerEpoch, t.TimeoutMillis,
			t.StartTimestamp, slices.Sorted(maps.Keys(t.Topics)))
	}
}

func (d *description) shareGroup(group string) {
	req := &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{group}}
	for _, m := range ask(d.client, req, func(r *kmsg.ShareGroupDescribeResponse) int16 { return r.Groups[0].ErrorCode }).Groups[0].Members {
		for _, t := range m.Assignment.TopicPartitions {
			d.add("member %s %s epoch=%d subscription=%v assignment=%s%v", group, m.MemberID, m.MemberEpoch, m.SubscribedTopicNames, t.Topic, t.Partitions)
		}
	}
	offsets := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	if d.asSaved {
		offsets = share.OutlookRequest(group)
	}
	resp := ask(d.client, offsets, func(r *kmsg.DescribeShareGroupOffsetsResponse) int16 {
		if g := r.Groups[0]; len(g.Topics) > 0 {
			return g.Topics[0].Partitions[0].ErrorCode
		}
		return r.Groups[0].ErrorCode
	})
	for _, t := range resp.Groups[0].Topics {
		p := t.Partitions[0]
		if outlook, isKnown := extensions.OutlookTag.Get(&p.UnknownTags); isKnown && p.StartOffset >= 0 {
			p.StartOffset = max(p.StartOffset, int64(outlook.First))
		}
		d.add("share %s %s start=%d lag=%d", group, t.Topic, p.StartOffset, p.Lag)
	}
}

func (d *description) permissions(logins string) {
	req := &kmsg.DescribeACLsRequest{ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}
	for _, r := range ask(d.client, req, func(r *kmsg.DescribeACLsResponse) int16 { return r.ErrorCode }).Resources {
		for _, a := range r.ACLs {
			d.add("acl %s %s %s: %s %s %s from %s", r.ResourceType, r.ResourcePatternType, r.ResourceName, a.PermissionType, a.Operation, a.Principal, a.Host)
		}
	}
	tokens, err := connect(d.t, logins, asAlice()).adm.DescribeDelegationTokens(d.ctx)
	check(d.t, err)
	for _, t := range tokens {
		d.add("token %s owner=%s renewers=%v issued=%d expires=%d max=%d", t.TokenID, t.Owner.Name, t.Renewers,
			t.IssueTimestamp.UnixMilli(), t.ExpiryTimestamp.UnixMilli(), t.MaxTimestamp.UnixMilli())
	}
}

// withPrefix returns the lines that begin with a prefix.
func withPrefix(lines []string, prefix string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(l string) bool { return !strings.HasPrefix(l, prefix) })
}
