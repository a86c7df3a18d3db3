package twin

import "github.com/twmb/franz-go/pkg/kmsg"

// guestScripts send one request of each key that needs permissions. If a request names resources, some
// names begin with "seen" and others with "hidden". Guests can only have permissions for names that
// begin with "seen". No request changes anything that a later request depends on.
func guestScripts() []Script {
	ask := func(key int16, name string, req func(r *Run) kmsg.Request, hide ...string) Script {
		return Script{Key: key, Name: name, Hide: hide, Run: func(r *Run) { r.Send(req(r)) }}
	}
	until := func(to int16, s Script) Script { s.To = to; return s }

	direct := func(s Script) Script { s.Controller = true; return s }
	list := append(guestGroupScripts(ask), guestShareScripts(ask)...) // these scripts must run first, while the topics have no records
	list = append(list,
		ask(0, "two topics", func(r *Run) kmsg.Request { return guestProduce(r, 0) }, "BaseOffset", "LogStartOffset", "ErrorMessage"),
		ask(0, "a transaction", func(r *Run) kmsg.Request { return guestProduce(r, 1<<4) }, "BaseOffset", "LogStartOffset", "ErrorMessage"),
		ask(1, "two topics", func(r *Run) kmsg.Request { return guestFetch(r, -1) }, "RecordBatches", "HighWatermark", "LastStableOffset", "LogStartOffset"),
		ask(1, "of a broker", func(r *Run) kmsg.Request { return guestFetch(r, 9) }, "RecordBatches", "HighWatermark", "LastStableOffset", "LogStartOffset"),
		ask(2, "two topics", func(*Run) kmsg.Request {
			req := kmsg.NewPtrListOffsetsRequest()
			req.ReplicaID = -1
			for _, topic := range []string{"seen", "hidden", "seen-none"} {
				req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -2}}})
			}
			return req
		}),
		ask(3, "two topics", func(r *Run) kmsg.Request { return guestMetadata(r, "seen", "hidden", "seen-none", "hidden-none") }, "ControllerID", "Port"),
		ask(3, "all topics", func(r *Run) kmsg.Request {
			req := guestMetadata(r)
			if req.Topics = nil; r.Version() == 0 {
				req.Topics = []kmsg.MetadataRequestTopic{}
			}
			return req
		}, "ControllerID", "Port"),
		ask(3, "topics by id", func(r *Run) kmsg.Request {
			req := guestMetadata(r)
			req.Topics = []kmsg.MetadataRequestTopic{{TopicID: r.ID("seen")}, {TopicID: r.ID("hidden")}}
			return req
		}, "ControllerID", "Port"),
		ask(19, "two topics", func(*Run) kmsg.Request {
			req := create("seen-new", 1, 1)
			req.Topics = append(req.Topics, create("hidden-new", 1, 1).Topics...)
			req.ValidateOnly = true
			return req
		}, "ErrorMessage"),
		ask(20, "missing topics", func(r *Run) kmsg.Request {
			req := kmsg.NewPtrDeleteTopicsRequest()
			req.TimeoutMillis, req.TopicNames = 30_000, []string{"seen-none", "hidden-none"}
			for _, name := range req.TopicNames {
				req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
			}
			return req
		}, "ErrorMessage"),
		ask(21, "two topics", func(*Run) kmsg.Request {
			req := kmsg.NewPtrDeleteRecordsRequest()
			req.TimeoutMillis = 30_000
			for _, topic := range []string{"seen", "hidden", "hidden-none"} {
				req.Topics = append(req.Topics, kmsg.DeleteRecordsRequestTopic{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{}}})
			}
			return req
		}),
		ask(22, "idempotent", func(*Run) kmsg.Request {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = 1000, -1, -1
			return req
		}, "ProducerID"),
		ask(22, "a transaction", func(*Run) kmsg.Request {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.TransactionalID, req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = kmsg.StringPtr("seen-new"), 1000, -1, -1
			return req
		}, "ProducerID", "ProducerEpoch"),
		ask(23, "two topics", func(*Run) kmsg.Request {
			req := kmsg.NewPtrOffsetForLeaderEpochRequest()
			req.ReplicaID = -1
			for _, topic := range []string{"seen", "hidden"} {
				req.Topics = append(req.Topics, kmsg.OffsetForLeaderEpochRequestTopic{Topic: topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1}}})
			}
			return req
		}, "EndOffset"),
		until(3, ask(24, "two topics", func(*Run) kmsg.Request {
			req := kmsg.NewPtrAddPartitionsToTxnRequest()
			req.TransactionalID, req.ProducerID = "seen", 99
			req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "seen", Partitions: []int32{0}}, {Topic: "hidden", Partitions: []int32{0}}}
			return req
		})),
		ask(24, "of a broker", func(*Run) kmsg.Request {
			req := kmsg.NewPtrAddPartitionsToTxnRequest()
			t := kmsg.NewAddPartitionsToTxnRequestTransaction()
			t.TransactionalID, t.ProducerID = "seen", 99
			t.Topics = []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "hidden-none", Partitions: []int32{0}}}
			req.Transactions = []kmsg.AddPartitionsToTxnRequestTransaction{t}
			return req
		}),
		ask(25, "a group", func(*Run) kmsg.Request {
			return &kmsg.AddOffsetsToTxnRequest{TransactionalID: "seen", ProducerID: 99, Group: "seen"}
		}),
		ask(26, "a transaction", func(*Run) kmsg.Request { return &kmsg.EndTxnRequest{TransactionalID: "seen", ProducerID: 99} }),
		ask(27, "a missing topic", func(*Run) kmsg.Request {
			req := kmsg.NewPtrWriteTxnMarkersRequest()
			m := kmsg.NewWriteTxnMarkersRequestMarker()
			m.ProducerID = 99
			m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "hidden-none", Partitions: []int32{0}}}
			req.Markers = []kmsg.WriteTxnMarkersRequestMarker{m}
			return req
		}),
		ask(61, "two topics", func(*Run) kmsg.Request {
			req := kmsg.NewPtrDescribeProducersRequest()
			for _, topic := range []string{"seen", "hidden", "hidden-none"} {
				req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: []int32{0}})
			}
			return req
		}, "ErrorMessage"),
		ask(65, "two ids", func(*Run) kmsg.Request {
			return &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"seen", "hidden"}}
		}),
		ask(66, "all", func(*Run) kmsg.Request { return kmsg.NewPtrListTransactionsRequest() }),
		ask(75, "two topics", func(*Run) kmsg.Request { return describeTopics(10, "seen", "hidden", "hidden-none") }),
		ask(75, "all topics", func(*Run) kmsg.Request { return describeTopics(10) }),
	)
	list = append(list, guestClusterScripts(ask)...)
	for _, s := range guestClusterScripts(ask) {
		if s.Key != 34 && s.Key != 35 && s.Key != 48 && s.Key != 50 && s.Key != 74 {
			list = append(list, direct(s))
		}
	}
	for _, s := range guestNodeScripts(ask) { // these scripts must run last, because one of them registers a controller
		list = append(list, direct(s))
	}
	return list
}

func guestProduce(r *Run, attributes int16) kmsg.Request {
	b := Batch{N: 1, Attributes: attributes}
	if attributes != 0 {
		b.PID, b.Epoch, b.Seq = 99, 0, 0
	}
	req := r.Produce("seen", "seen", 0, 1, b.Bytes())
	req.Topics = append(req.Topics, r.Produce("hidden", "hidden", 0, 1, b.Bytes()).Topics...)
	if attributes != 0 {
		req.TransactionID = kmsg.StringPtr("hidden")
	}
	return req
}

func guestFetch(r *Run, replica int32) kmsg.Request {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.ReplicaState.ID, req.SessionEpoch, req.MaxWaitMillis, req.MaxBytes = replica, replica, -1, 10, 1000
	for _, topic := range []string{"seen", "hidden"} {
		t := kmsg.NewFetchRequestTopic()
		t.Topic, t.TopicID = topic, r.ID(topic)
		p := kmsg.NewFetchRequestTopicPartition()
		p.PartitionMaxBytes = 1000
		t.Partitions = append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
	}
	return req
}

func guestMetadata(r *Run, topics ...string) *kmsg.MetadataRequest {
	req := metadata(topics...)
	req.IncludeTopicAuthorizedOperations, req.IncludeClusterAuthorizedOperations = true, r.Version() <= 10
	return req
}

// askOnce is a function that returns a script with a single request. guestScripts defines this
// function and passes it to functions such as guestGroupScripts.
type askOnce func(key int16, name string, req func(r *Run) kmsg.Request, hide ...string) Script

// guestGroupScripts are the requests about groups.
func guestGroupScripts(ask askOnce) []Script {
	return []Script{
		ask(8, "two topics", func(r *Run) kmsg.Request {
			req := r.commitRequest("seen", "seen", "seen", 0, 1)
			req.Topics = append(req.Topics, r.commitRequest("seen", "hidden", "hidden", 0, 1).Topics...)
			return req
		}),
		ask(9, "two groups and topics", func(r *Run) kmsg.Request {
			req := kmsg.NewPtrOffsetFetchRequest()
			req.Group = "seen"
			var topics []kmsg.OffsetFetchRequestGroupTopic
			for _, topic := range []string{"seen", "hidden"} {
				req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: []int32{0}})
				topics = append(topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, TopicID: r.ID(topic), Partitions: []int32{0}})
			}
			for _, group := range []string{"hidden", "seen"} {
				g := kmsg.NewOffsetFetchRequestGroup()
				g.Group, g.Topics = group, topics
				req.Groups = append(req.Groups, g)
			}
			return req
		}),
		ask(10, "a group", func(*Run) kmsg.Request {
			return &kmsg.FindCoordinatorRequest{CoordinatorKey: "seen", CoordinatorKeys: []string{"seen", "hidden"}}
		}, "ErrorMessage", "Port"),
		ask(11, "a group", func(*Run) kmsg.Request {
			req := kmsg.NewPtrJoinGroupRequest()
			req.Group, req.MemberID, req.ProtocolType, req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = "seen-join", "nobody", "consumer", 10000, 10000
			req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
			return req
		}),
		ask(12, "a group", func(*Run) kmsg.Request { return &kmsg.HeartbeatRequest{Group: "seen", MemberID: "nobody"} }),
		ask(13, "a group", func(*Run) kmsg.Request {
			return &kmsg.LeaveGroupRequest{Group: "seen", MemberID: "nobody", Members: []kmsg.LeaveGroupRequestMember{{MemberID: "nobody"}}}
		}),
		ask(14, "a group", func(*Run) kmsg.Request {
			return &kmsg.SyncGroupRequest{Group: "seen", MemberID: "nobody", ProtocolType: kmsg.StringPtr("consumer"), Protocol: kmsg.StringPtr("range")}
		}),
		ask(15, "two groups", func(*Run) kmsg.Request {
			return &kmsg.DescribeGroupsRequest{Groups: []string{"seen", "hidden"}, IncludeAuthorizedOperations: true}
		}, "ErrorMessage"),
		ask(16, "all", func(*Run) kmsg.Request { return kmsg.NewPtrListGroupsRequest() }),
		ask(28, "two topics", func(r *Run) kmsg.Request {
			req := kmsg.NewPtrTxnOffsetCommitRequest()
			req.TransactionalID, req.Group, req.ProducerID, req.Generation = "seen", "seen", 99, -1
			for _, topic := range []string{"seen", "hidden"} {
				req.Topics = append(req.Topics, kmsg.TxnOffsetCommitRequestTopic{Topic: topic, TopicID: r.ID(topic),
					Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}})
			}
			return req
		}),
		ask(42, "missing groups", func(*Run) kmsg.Request {
			return &kmsg.DeleteGroupsRequest{Groups: []string{"seen-none", "hidden-none"}}
		}, "ErrorMessage"),
		ask(47, "two topics", func(*Run) kmsg.Request {
			req := &kmsg.OffsetDeleteRequest{Group: "seen"}
			for _, topic := range []string{"seen-none", "hidden-none"} {
				req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}})
			}
			return req
		}),
		ask(68, "a group", func(*Run) kmsg.Request {
			req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			req.Group, req.MemberID, req.MemberEpoch, req.SubscribedTopicNames = "seen-consumers", "nobody", 5, []string{"seen"}
			return req
		}, "ErrorMessage"),
		ask(69, "two groups", func(*Run) kmsg.Request {
			return &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"seen", "hidden"}, IncludeAuthorizedOperations: true}
		}, "ErrorMessage"),
	}
}

// guestClusterScripts are the requests about the cluster and its configuration. Controllers
// answer them too.
func guestClusterScripts(ask askOnce) []Script {
	return []Script{
		ask(29, "none matches", func(*Run) kmsg.Request {
			return &kmsg.DescribeACLsRequest{ResourceType: 2, ResourcePatternType: 3, ResourceName: kmsg.StringPtr("none"), Operation: 1, PermissionType: 1}
		}, "ErrorMessage"),
		ask(30, "an entry that exists", func(*Run) kmsg.Request {
			req := entries()
			req.Creations = req.Creations[:1]
			return req
		}, "ErrorMessage"),
		ask(31, "none matches", func(*Run) kmsg.Request {
			return &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{ResourceType: 2, ResourcePatternType: 3, ResourceName: kmsg.StringPtr("none"), Operation: 1, PermissionType: 1}}}
		}, "ErrorMessage"),
		ask(32, "each type", func(*Run) kmsg.Request {
			req := kmsg.NewPtrDescribeConfigsRequest()
			for _, q := range []kmsg.DescribeConfigsRequestResource{{ResourceType: 2, ResourceName: "seen"}, {ResourceType: 2, ResourceName: "hidden"}, {ResourceType: 32, ResourceName: "seen-group"}, {ResourceType: 4, ResourceName: "1"}} {
				q.ConfigNames = []string{"none"}
				req.Resources = append(req.Resources, q)
			}
			return req
		}, "ErrorMessage"),
		ask(33, "each type", func(*Run) kmsg.Request {
			req := &kmsg.AlterConfigsRequest{ValidateOnly: true}
			req.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: 2, ResourceName: "seen"}, {ResourceType: 2, ResourceName: "hidden"}, {ResourceType: 32, ResourceName: "seen-group"}, {ResourceType: 4, ResourceName: "1"}}
			return req
		}, "ErrorMessage"),
		ask(34, "a missing directory", func(*Run) kmsg.Request {
			return &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Dir: "/none", Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "seen", Partitions: []int32{0}}}}}}
		}),
		ask(35, "no topic", func(*Run) kmsg.Request {
			return &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}}
		}, "Dir", "TotalBytes", "UsableBytes"),
		ask(37, "two topics", func(*Run) kmsg.Request {
			req := &kmsg.CreatePartitionsRequest{ValidateOnly: true, TimeoutMillis: 30_000}
			for _, topic := range []string{"seen", "hidden", "hidden-none"} {
				req.Topics = append(req.Topics, kmsg.CreatePartitionsRequestTopic{Topic: topic, Count: 3})
			}
			return req
		}, "ErrorMessage"),
		ask(43, "a topic", func(*Run) kmsg.Request {
			return &kmsg.ElectLeadersRequest{TimeoutMillis: 30_000, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: "seen", Partitions: []int32{0}}}}
		}, "ErrorMessage"),
		ask(44, "each type", func(*Run) kmsg.Request {
			req := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true}
			req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: 2, ResourceName: "seen"}, {ResourceType: 2, ResourceName: "hidden"}, {ResourceType: 32, ResourceName: "seen-group"}, {ResourceType: 4, ResourceName: "1"}}
			return req
		}, "ErrorMessage"),
		ask(45, "no topic", func(*Run) kmsg.Request { return &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 30_000} }, "ErrorMessage"),
		ask(46, "all", func(*Run) kmsg.Request { return &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: 30_000} }, "ErrorMessage"),
		ask(48, "all", func(*Run) kmsg.Request { return kmsg.NewPtrDescribeClientQuotasRequest() }, "ErrorMessage"),
		ask(49, "nothing", func(*Run) kmsg.Request { return kmsg.NewPtrAlterClientQuotasRequest() }),
		ask(50, "a user", func(*Run) kmsg.Request { return scramUsers("nobody") }, "ErrorMessage"),
		ask(51, "a missing user", func(*Run) kmsg.Request { return scramDelete("nobody", scram256) }, "ErrorMessage"),
		ask(55, "another topic", func(*Run) kmsg.Request { return kmsg.NewPtrDescribeQuorumRequest() }, "ErrorMessage"),
		ask(57, "nothing", func(*Run) kmsg.Request { return &kmsg.UpdateFeaturesRequest{ValidateOnly: true, TimeoutMillis: 30_000} }, "ErrorMessage"),
		ask(60, "operations", func(r *Run) kmsg.Request {
			req := kmsg.NewPtrDescribeClusterRequest()
			if req.IncludeClusterAuthorizedOperations = true; r.script.Controller {
				req.EndpointType = 2
			}
			return req
		}, "ControllerID", "Port", "ErrorMessage"),
		ask(64, "a missing broker", func(*Run) kmsg.Request { return &kmsg.UnregisterBrokerRequest{BrokerID: 99} }, "ErrorMessage"),
		ask(74, "all", func(*Run) kmsg.Request { return kmsg.NewPtrListConfigResourcesRequest() }),
	}
}
