package integration

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/tests/rig"
)

// uiCluster is a node with the topic "orders", which has a record, and the group "readers", which has
// read this record.
type uiCluster struct {
	t   *testing.T
	ctx context.Context
	cl  *kgo.Client
	adm *kadm.Client
}

func startForUI(t *testing.T) *uiCluster {
	srv, ctx := rig.StartNode(t, nil), rig.Context(t)
	u := &uiCluster{t: t, ctx: ctx, cl: rig.Client(t, srv, kgo.DefaultProduceTopic("orders"))}
	u.adm = kadm.NewClient(u.cl)
	_, err := u.adm.CreateTopic(ctx, 1, 1, nil, "orders")
	u.check("create the topic", errors.Join(err, u.cl.ProduceSync(ctx, kgo.StringRecord("1")).FirstErr()))
	reader := rig.Client(t, srv, kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("readers"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for fetched := 0; fetched == 0; {
		fetches := reader.PollFetches(ctx)
		u.check("read the record", fetches.Err())
		fetched = fetches.NumRecords()
	}
	u.check("commit", reader.CommitUncommittedOffsets(ctx))
	return u
}

func (u *uiCluster) check(call string, err error) {
	u.t.Helper()
	if err != nil {
		u.t.Errorf("%s: %v", call, err)
	}
}

// overview sends the requests that all of these web interfaces send for their lists of brokers, topics
// and groups.
func (u *uiCluster) overview() {
	u.t.Helper()
	brokers, err := u.adm.BrokerMetadata(u.ctx)
	if err != nil || len(brokers.Brokers) != 1 || brokers.Controller != brokers.Brokers[0].NodeID || brokers.Cluster == "" {
		u.t.Errorf("brokers: %+v, %v", brokers, err)
	}
	topics, err := u.adm.ListTopicsWithInternal(u.ctx)
	u.check("topics", errors.Join(err, topics.Error()))
	if !topics.Has("orders") || !topics["__consumer_offsets"].IsInternal {
		u.t.Errorf("topics: %v", topics.Names())
	}
	configs, err := u.adm.DescribeTopicConfigs(u.ctx, topics.Names()...)
	_, missing := configs.On("orders", nil)
	u.check("configurations of topics", errors.Join(err, missing))
	configs, err = u.adm.DescribeBrokerConfigs(u.ctx, brokers.Brokers.NodeIDs()...)
	if err != nil || len(configs) != 1 || configs[0].Err != nil || len(configs[0].Configs) < 100 {
		u.t.Errorf("configurations of brokers: %v, %v", configs, err)
	}
	ends, err := u.adm.ListEndOffsets(u.ctx, "orders")
	if end, _ := ends.Lookup("orders", 0); err != nil || end.Err != nil || end.Offset != 1 {
		u.t.Errorf("end offset: %+v, %v", end, err)
	}
	dirs, err := u.adm.DescribeAllLogDirs(u.ctx, nil)
	size := int64(0)
	dirs.Each(func(d kadm.DescribedLogDir) {
		p, _ := d.Topics.Lookup("orders", 0)
		size += p.Size
	})
	if err != nil || size == 0 {
		u.t.Errorf("log directories do not have the partition: %v, %v", dirs, err)
	}
	groups, err := u.adm.ListGroups(u.ctx)
	if err != nil || groups["readers"].ProtocolType != "consumer" {
		u.t.Errorf("groups: %v, %v", groups, err)
	}
	described, err := u.adm.DescribeGroups(u.ctx, "readers")
	u.check("describe a group", errors.Join(err, described.Error()))
	offsets, err := u.adm.FetchOffsets(u.ctx, "readers")
	if o, _ := offsets.Lookup("orders", 0); err != nil || o.Err != nil || o.At != 1 {
		u.t.Errorf("committed offset: %+v, %v", o, err)
	}
}

// withoutAuthorizer checks the response to DescribeACLs. A web interface hides its page for access
// control entries only if the error is SECURITY_DISABLED.
func (u *uiCluster) withoutAuthorizer() {
	u.t.Helper()
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType, req.Operation, req.PermissionType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny, kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(u.ctx, u.cl)
	if err != nil || kerr.ErrorForCode(resp.ErrorCode) != kerr.SecurityDisabled {
		u.t.Errorf("access control entries: %+v, %v", resp, err)
	}
}

// Kafbat UI shows functions for the version of Kafka that the finalized metadata.version stands for.
func TestStartOfKafbatUI(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		u := startForUI(t)
		u.overview()
		u.withoutAuthorizer()
		cluster := kmsg.NewPtrDescribeClusterRequest()
		cluster.IncludeClusterAuthorizedOperations = true
		c, err := cluster.RequestWith(u.ctx, u.cl)
		if err != nil || c.ErrorCode != 0 || c.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationAlter) == 0 {
			t.Errorf("the cluster does not allow ALTER, so that nothing can be edited: %+v, %v", c, err)
		}
		versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(u.ctx, u.cl)
		u.check("features", err)
		level := int16(-1)
		for _, f := range versions.FinalizedFeatures {
			if f.Name == "metadata.version" {
				level = f.MaxVersionLevel
			}
		}
		if level < 1 {
			t.Errorf("no finalized metadata.version in %+v", versions.FinalizedFeatures)
		}
		pages := kmsg.NewPtrDescribeTopicPartitionsRequest()
		pages.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "orders"}}
		p, err := pages.RequestWith(u.ctx, u.cl)
		if err != nil || len(p.Topics) != 1 || p.Topics[0].ErrorCode != 0 {
			t.Errorf("partitions: %+v, %v", p, err)
		}
		quorum := kmsg.NewPtrDescribeQuorumRequest()
		quorum.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
		q, err := quorum.RequestWith(u.ctx, u.cl)
		if err != nil || q.ErrorCode != 0 || len(q.Topics) != 1 || q.Topics[0].Partitions[0].ErrorCode != 0 {
			t.Errorf("without a quorum it takes the cluster for one with ZooKeeper: %+v, %v", q, err)
		}
		producers, err := u.adm.DescribeProducers(u.ctx, kadm.TopicsSet{"orders": {0: {}}})
		if p := producers["orders"].Partitions[0]; err != nil || p.Err != nil || len(p.ActiveProducers) != 1 {
			t.Errorf("producers: %+v, %v", p, err)
		}
		_, err = u.adm.DescribeClientQuotas(u.ctx, false, nil)
		u.check("quotas", err)
	})
}

func TestStartOfAKHQ(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		u := startForUI(t)
		u.overview()
		u.withoutAuthorizer()
	})
}

// Redpanda Console compares the versions of all requests with those of Kafka's releases, and shows the
// release. It says "at least v3.9" while gregor does not serve streams groups. It offers a function only
// if its request is served.
func TestStartOfRedpandaConsole(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		u := startForUI(t)
		versions, err := u.adm.ApiVersions(u.ctx)
		u.check("versions", err)
		for _, v := range versions {
			release := new(kversion.Versions)
			v.EachKeySorted(func(key, _, highest int16) { release.SetMaxKeyVersion(key, highest) })
			for key, highest := range map[apikey.Key]int16{apikey.StreamsGroupHeartbeat: 1, apikey.StreamsGroupDescribe: 1, apikey.StreamsGroupTopologyDescriptionUpdate: 0} {
				release.SetMaxKeyVersion(int16(key), highest)
			}
			if guess := release.VersionGuess(); guess != "v4.4" {
				t.Errorf("it takes the broker for Kafka %s", guess)
			}
			for _, key := range []kmsg.Key{kmsg.DescribeConfigs, kmsg.DescribeGroups, kmsg.ListGroups, kmsg.DeleteRecords, kmsg.OffsetCommit,
				kmsg.DeleteGroups, kmsg.OffsetDelete, kmsg.ListPartitionReassignments, kmsg.IncrementalAlterConfigs, kmsg.AlterPartitionAssignments,
				kmsg.DescribeClientQuotas, kmsg.DescribeUserSCRAMCredentials, kmsg.AlterUserSCRAMCredentials} {
				if _, _, served := v.KeyVersions(key.Int16()); !served {
					t.Errorf("%s is not served", key.Name())
				}
			}
		}
		u.overview()
	})
}
