package extensions

import (
	"crypto/rand"
	"encoding/hex"
	"maps"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/internal/fallback"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// payload is one value of a tag with the bytes that releases have sent for it.
type payload struct {
	number uint32
	bytes  string
	value  any
	get    func(*kmsg.Tags) (any, bool)
	set    func(any, *kmsg.Tags)
}

func pin[T any](tag Tag[T], number uint32, value T, bytes string) payload {
	return payload{number: number, bytes: bytes, value: value,
		get: func(tags *kmsg.Tags) (any, bool) { return tag.Get(tags) },
		set: func(value any, tags *kmsg.Tags) { tag.Set(tags, value.(T)) },
	}
}

func unhex(text string) string {
	b, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		panic(err)
	}
	return string(b)
}

const idJSON, idHex = "[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,2]", "01000000000000000000000000000002"

var id = ids.TopicID{1, 15: 2}

// A rolling upgrade needs the bytes that the last release reads and writes.
var payloads = []payload{
	pin(RebalancesTag, 1000001, []Rebalance{{From: 1, To: 2, Reason: "r", Began: 3, Ended: 4, WaitingFor: []string{"m"}}},
		`[{"from":1,"to":2,"reason":"r","began":3,"ended":4,"waitingFor":["m"]}]`),
	pin(ownUsageTag, 1000310, []UsagePeriod{{Ms: 1}}, `[{"ms":1}]`),
	pin(ownQuotasTag, 1000311, []Quota{{map[string]*string{"user": nil}, "k", 1}}, `[{"entity":{"user":null},"key":"k","value":1}]`),
	pin(ownAccessTag, 1000312, Access{1, "u", true, 2, []Operations{3}}, `{"broker":1,"user":"u","unrestricted":true,"cluster":2,"named":[3]}`),
	pin(lagHistoryTag, 1000314, []LagSample{{1, map[string]int64{"t": 2}}}, `[{"agoMs":1,"lags":{"t":2}}]`),
	pin(CompleteFollowersTag, 1000334, []CompleteFollower{{ids.TopicIDPartition{Topic: id, Partition: 3}, 4}},
		unhex("01000000000000000000000000000002"+"00000003"+"00000004")),
	pin(ArrivalTag, 1000100, 258, unhex("0000000000000102")),
	pin(queueStartsTag, 1000101, QueueStarts{1: {{Group: "g", Partition: 2, Offset: 3}}, 4: nil},
		`{"1":[{"g":"g","t":[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"p":2,"o":3}],"4":null}`),
	pin(PlaceHoldsTag, 1000335, HoldRequest{"q", []ids.TopicID{id}, true}, `{"queue":"q","topics":[`+idJSON+`],"migrates":true}`),
	pin(ShareStatsTag, 1000002,
		[]ShareStats{{Group: "g", TopicID: id, Partition: 1, Start: 2, End: 3, Available: 4, Acquired: 5, Acknowledged: 6, Archived: 7,
			Claimed: 8, Delayed: 9, Blocked: 10, OldestLockMs: 11, Redeliveries: 12, DeadLetters: 13, LostDeadLetters: 14,
			WaitingDeadLetters: 15, DeadLetterWaitMs: 16, DeadLetterError: "e", Deleted: 17, Stopped: 18, Scheduled: 19,
			ScheduleFull: true, StillMs: 20}},
		`[{"group":"g","topicId":[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,2],"partition":1,"start":2,"end":3,"available":4,"acquired":5,`+
			`"acknowledged":6,"archived":7,"claimed":8,"delayed":9,"blocked":10,"oldestLockMs":11,"redeliveries":12,`+
			`"deadLetters":13,"lostDeadLetters":14,"waitingDeadLetters":15,"deadLetterWaitMs":16,"deadLetterError":"e","deleted":17,`+
			`"stopped":18,"scheduled":19,"scheduleFull":true,"stillMs":20}]`),
	pin(OutlookTag, 1000002, Outlook{First: 1, Scheduled: 2, Expiring: 3}, `{"first":1,"scheduled":2,"expiring":3}`),
	pin(MarkerFenceTag, 1000005, MarkerFence{Attempt: 3, Topic: id, LeaderEpochs: []ids.LeaderEpoch{4, 5}},
		unhex("0000000000000003"+idHex+"00000004 00000005")),
	pin(MarkerWaitTag, 1000006, MarkerWait{SinceMs: 1, Cause: "why"}, unhex("0000000000000001")+"why"),
	pin(pauseTag, 1000209, Pause{Member{"g", "m"}, 1, true, 2}, `{"group":"g","member":"m","from":1,"end":true,"servedAt":2}`),
	pin(progressTag, 1000210, ProgressReport{1, []Progress{{Member{"h", "n"}, 2, true, nil, nil}}},
		`{"from":1,"progress":[{"group":"h","member":"n","deliveries":2,"answered":true}]}`),
	pin(progressTag, 1000210, ProgressReport{Progress: []Progress{{Handover: &Handover{ids.TopicID{}, 1, 2, 3, 4, []Wait{{5, 6, 7, true, true, -8}}}}}},
		`{"from":0,"progress":[{"group":"","member":"","handover":{"topicId":[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],`+
			`"partition":1,"leaderEpoch":2,"stateEpoch":3,"stillMs":4,"waits":[{"first":5,"last":6,"deliveries":7,"locked":true,"delayed":true,"atMs":-8}]}}]}`),
	pin(workersTag, 1000211, WorkersReport{1, &Workers{"g", []string{"b"}, []string{"i"}, []Unserved{{id, 3, 4}}}},
		`{"from":1,"workers":{"group":"g","busy":["b"],"idle":["i"],"unserved":[{"topicId":`+idJSON+`,"partition":3,"jobs":4}]}}`),
	pin(goneTag, 1000007, []string{"m"}, `["m"]`),
	pin(jobQueryTag, 1000008, JobQuery{Topic: "t", Partition: 1, Limit: 2}, `{"topic":"t","partition":1,"limit":2}`),
	pin(jobListTag, 1000008, JobList{Jobs: []Job{{Offset: 1, State: "locked", Member: "m", Deliveries: 2, LeftMs: 3, Blocks: 4}}, More: 5},
		`{"jobs":[{"offset":1,"state":"locked","member":"m","deliveries":2,"leftMs":3,"blocks":4}],"more":5}`),
	pin(jobChangeTag, 1000008, GroupJobChange{"", JobChange{Topic: "t", Partition: 1, Offset: 2, Action: SkipJob}},
		`{"topic":"t","partition":1,"offset":2,"action":"skip"}`),
	pin(Tag[JobChanged]{number: jobChangeTag.number}, 1000008, JobChanged{}, "{}"),
	pin(Tag[JobChanged]{number: jobChangeTag.number}, 1000008, JobChanged{Retried: DelayedJobs{1, 2, 3}}, `{"retried":{"delayed":1,"stopped":2,"inherited":3}}`),
	pin(LogEndsTag, 1000010,
		[]LogEnd{{Topic: id, Partition: 3, LeaderEpoch: 4, End: ids.OffsetAndEpoch{Offset: 5, Epoch: 6}, Incomplete: true}},
		unhex(idHex+"00000003 00000004 00000006 0000000000000005 01")),
	pin(LogEndsTag, 1000010, []LogEnd{{Topic: id, End: ids.OffsetAndEpoch{Epoch: ids.NoEpoch}}},
		unhex(idHex+"00000000 00000000 ffffffff 0000000000000000 00")),
	pin(SurvivedTag, 1000400, ids.UUID(id), idJSON),
	pin(RecentEpochsTag, 1000086, map[int][]ids.OffsetAndEpoch{1: {{Offset: 5, Epoch: 6}}}, `{"1":[{"Offset":5,"Epoch":6}]}`),
	pin(ConflictsTag, 1000013, []string{"a b", "c"}, "a b\nc"),
	pin(ControllersTag, 1000070, map[ids.NodeID][]Listener{4: {{Name: "C", Host: "h", Port: 1}}},
		`{"4":[{"name":"C","host":"h","port":1}]}`),
	pin(MetadataOffsetTag, 1000014, 1, unhex("0000000000000001")),
	pin(StampTag, 1000015, Stamp{Sent: 1, Epoch: 2, Link: 3, Connection: 4},
		unhex("0000000000000001 00000002 0000000000000003 0000000000000004")),
	pin(ClockTag, 1000016, 2, unhex("0000000000000002")),
	pin(ClockReportTag, 1000016, ClockReport{System: 1, LeaderMonotonic: 2}, unhex("0000000000000001 0000000000000002")),
	pin(ClockAnswerTag, 1000016, ClockAnswer{Monotonic: 1, Time: 2, AgreedForMs: 3},
		unhex("0000000000000001 0000000000000002 0000000000000003")),
	pin(ClockDifferencesTag, 1000016, ClockDifferences{Agreed: true, AheadMs: map[ids.NodeID]int64{1: -2}},
		`{"agreed":true,"aheadMs":{"1":-2}}`),
	pin(HealthTag, 1000019,
		HealthReport{IntervalMs: 1, Unreachable: map[ids.NodeID]int64{2: 3}, Pending: map[ids.NodeID]int64{4: 5}, Checked: 6},
		`{"intervalMs":1,"unreachable":{"2":3},"pending":{"4":5},"checked":6}`),
	pin(HealthTag, 1000019, HealthReport{Draining: []DrainingPartition{{Partition: 1}}},
		`{"intervalMs":0,"draining":[{"topicId":[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"partition":1}]}`),
	pin(HealthTag, 1000019, HealthReport{Known: 5}, `{"intervalMs":0,"known":5}`),
	pin(HealthTag, 1000019, HealthReport{Slow: Slowness{SlowDisk, 8, 9}}, `{"intervalMs":0,"slow":{"part":"disk","ms":8,"usualMs":9}}`),
	pin(HealthTag, 1000019, HealthReport{Probes: &Probes{TimerProbe: {2, 1}, AppendProbe: {Ms: 3}, HeartbeatProbe: {Ms: 4}}, SlowFollowers: map[ids.NodeID]int64{5: 6}},
		`{"intervalMs":0,"probes":[{"ms":2,"lastingMs":1},{"ms":3},{},{"ms":4}],"slowFollowers":{"5":6}}`),
	pin(ImpairmentsTag, 1000019, []Impairment{{Broker: 1, Slow: Slowness{SlowLink, 2, 3}}},
		`[{"broker":1,"slow":{"part":"link","ms":2,"usualMs":3}}]`),
	pin(ImpairmentsTag, 1000019, []Impairment{{Broker: 1, Unchanged: true}}, `[{"broker":1,"unchanged":true}]`),
	pin(ImpairmentsTag, 1000019,
		[]Impairment{{Broker: 1, Stalls: true, UnreachableFrom: []ids.NodeID{2}, CannotReach: []ids.NodeID{3}, Awaited: []ids.NodeID{4}}},
		`[{"broker":1,"stalls":true,"unreachableFrom":[2],"cannotReach":[3],"awaited":[4]}]`),
	pin(ReportedSlowTag, 1000090, []Impairment{{Broker: 1, Slow: Slowness{SlowDisk, 2, 3}}},
		`[{"broker":1,"slow":{"part":"disk","ms":2,"usualMs":3}}]`),
	pin(askLaggingTag, 1000022, None{}, `{}`),
	pin(laggingTag, 1000022, []LaggingGroup{{"g", 1, 2, []LaggingPartition{{"t", 3, 4, 5, 6, 7, 8, Pace{9, 10, 11}}}}},
		`[{"group":"g","members":1,"pollLimitMs":2,"partitions":[{"topic":"t","partition":3,"offset":4,"lag":5,`+
			`"ageMs":6,"stillMs":7,"silentMs":8,"spanMs":9,"pauseMs":10,"step":11}]}]`),
	pin(servicesTag, 1000085, Services{Reports: []NodeReport{{MetadataDisk: &Disk{"d", 1, 2}, AllowsTiering: new(false)}}},
		`{"reports":[{"node":0,"metadataDisk":{"dir":"d","free":1,"total":2},"allowsTiering":false}]}`),
	pin(positionsTag, 1000021, []Position{{TopicPartition: ids.TopicPartition{Topic: "t", Partition: 1}, Offset: 2}},
		`[{"Topic":"t","Partition":1,"Offset":2}]`),
	pin(recordTimesTag, 1000021, []int64{1, Unknown, NoRecord}, `[1,-1,9223372036854775807]`),
	pin(StreamTag, 1000023, Flow{Handled: 1, AheadBytes: 2, Gap: 3 * time.Microsecond}, unhex("00000001 00000002 00000003")),
	pin(ReadOffsetsTag, 1000023, []ids.Offset{1, 2}, unhex("0000000000000001 0000000000000002")),
	pin(ProbesTag, 1000024, []uint32{1, 2}, unhex("00000001 00000002")),
	pin(RestoredBatchesTag, 1000025, []byte("batches"), "batches"),
	pin(CredentialTag, 1000026, JoinScramKeys([]byte("ab"), []byte("cd"), []byte("salt")), "abcdsalt"),
	pin(MirrorTag, 1000027, FromBackup, "backup"),
	pin(StraysTag, 1000030, Strays{Folders: 1, Bytes: 2}, `{"folders":1,"bytes":2}`),
	pin(LossesTag, 1000031, []Loss{{Topic: "t", Partition: 1, From: 2, To: 3, Final: true, Damaged: true}},
		`[{"topic":"t","partition":1,"from":2,"to":3,"final":true,"damaged":true}]`),
	pin(JournalTag, 1000401, JournalInfo{CommitMs: 1, Damage: "d"}, `{"commitMs":1,"damage":"d"}`),
	pin(VolumeTag, 1000037, VolumeInfo{ID: "v", Freeing: 1}, `{"id":"v","freeing":1}`),
	pin(StoreStatsTag, 1000040, StoreStats{Store: "s", Failing: map[string]int{"copy": 1}, Kept: []KeptTopic{{Topic: "t", ID: "i"}}},
		`{"store":"s","failing":{"copy":1},"kept":[{"topic":"t","id":"i"}]}`),
	pin(RemoteLogTag, 1000040,
		RemoteLog{Loaded: true, Leader: true, Bytes: 1, Segments: 2, Records: 3, CopiedEnd: 4, CopyLagBytes: 5, CopyLagSegments: 6,
			CopyLagMs: 7, DeleteLagBytes: 8, DeleteLagSegments: 9, MissingOffsets: 10, Error: "e", HiddenSegments: 11},
		`{"loaded":true,"leader":true,"bytes":1,"segments":2,"records":3,"copiedEnd":4,"copyLagBytes":5,"copyLagSegments":6,`+
			`"copyLagMs":7,"deleteLagBytes":8,"deleteLagSegments":9,"missingOffsets":10,"error":"e","hiddenSegments":11}`),
	pin(RestoreTag, 1000050, Identity{ID: id, Epoch: 3}, unhex(idHex+"00000003")),
	pin(CopiedStateTag, 1000390, CopiedState{End: 3, State: []byte{7}}, unhex("000000000000000307")),
	pin(UndeleteTag, 1000060, Undeletion{ID: id, LeaderEpoch: 3, Sources: []Source{{Brokers: []ids.NodeID{4}, End: 5}}, Replaces: id},
		`{"ID":`+idJSON+`,"LeaderEpoch":3,"Sources":[{"from":[4],"end":5}],"Replaces":`+idJSON+`}`),
	pin(RenameTag, 1000360, Rename{ID: id, LeaderEpoch: 3}, `{"ID":`+idJSON+`,"LeaderEpoch":3}`),
	pin(PurgeTag, 1000061, Purge{}, ""),
	pin(PurgeTag, 1000061, Purge{Deleted: true, LeaderEpoch: 12}, "12"),
	pin(deletedIDTag, 1000062, id, unhex(idHex)),
	pin(deletedReportTag, 1000062, DeletedReport{
		Offset: 1, WithoutUndelete: 7,
		Topics:     []DeletedTopic{{ID: id, Name: "t", At: 2, Until: 3, Partitions: 4, LeaderEpoch: 5, PartitionEpoch: 6, ReturnedAs: "u"}},
		Partitions: []DeletedPartition{{Replicas: []ids.NodeID{1}, Leader: 2, InSync: []ids.NodeID{3}, Source: Source{[]ids.NodeID{4}, 5}}},
		Copies: []*DeletedLog{{Partition: 1, Start: 2, End: ids.OffsetAndEpoch{Offset: 3, Epoch: 4}, Bytes: 5, DeletedAt: 6, ClosedAt: 7,
			Damaged: true, Certain: true, Open: []OpenProducer{{1, 2, 3, 4, 5, 6}}}},
	}, `{"Offset":1,"Topics":[{"ID":[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,2],"name":"t","at":2,"until":3,"partitions":4,`+
		`"leaderEpoch":5,"partitionEpoch":6,"ReturnedAs":"u"}],"WithoutUndelete":7,"Partitions":[{"replicas":[1],"leader":2,`+
		`"inSync":[3],"from":[4],"end":5}],"Copies":[{"Partition":1,"Start":2,"End":{"Offset":3,"Epoch":4},"Bytes":5,`+
		`"DeletedAt":6,"ClosedAt":7,"Damaged":true,"Certain":true,"Open":[{"ProducerID":1,"ProducerEpoch":2,"LastSequence":3,`+
		`"LastTimestamp":4,"CoordinatorEpoch":5,"CurrentTxnStartOffset":6}]}]}`),
	pin(deletedReportTag, 1000062, DeletedReport{Renaming: true, Held: "e"},
		`{"Offset":0,"Topics":null,"WithoutUndelete":0,"Partitions":null,"Copies":null,"Renaming":true,"Held":"e"}`),
	pin(deletedMarkerTag, 1000063, DeletedMarker{ID: id, LeaderEpoch: 3, Partition: 4, First: 5, ProducerEpoch: 6, Commit: true},
		`{"ID":`+idJSON+`,"LeaderEpoch":3,"Partition":4,"First":5,"ProducerEpoch":6,"Commit":true}`),
	pin(markerErrorTag, 1000063, "failed", "failed"),
	pin(SchemasBatchTag, 1000081, []byte("batch"), "batch"),
	pin(servicesTag, 1000085, Services{Usage: []UsagePeriod{{9, []UsageRow{{UsageKey{"u", "c", "a", "t"}, "s", "g", UsageCounts{
		BytesIn: 1, BytesOut: 2, Requests: 3, FailedRequests: 4, HandlerNanos: 5, ThrottleNanos: 6, OpenConnections: 7, NewConnections: 8, RefusedConnections: 9,
		FailedLogins: 10, NewProducers: 11, ProduceRequests: 12, MetadataRequests: 13, Commits: 14, SmallCommits: 15, NewMembers: 16,
		Writes: 17, WriteNanos: 18, Refusals: 19, BytesWithoutRack: 20}, Refusal{3, 29, "t", "g"}}}}}},
		`{"usage":[{"ms":9,"rows":[{"user":"u","clientId":"c","address":"a","topic":"t","software":"s","group":"g",`+
			`"counts":[1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20],"refusal":{"key":3,"code":29,"topic":"t","group":"g"}}]}]}`),
	pin(servicesTag, 1000085, Services{Statuses: []NodeStatus{{1, "a", "b", "c", map[ids.NodeID]string{2: "d"}, AuditStatus{"t", 4, 3, "e"}}}},
		`{"statuses":[{"node":1,"unanswered":"a","unknown":"b","notInSync":"c","unreached":{"2":"d"},`+
			`"audit":{"topic":"t","written":4,"sent":3,"error":"e"}}]}`),
	pin(servicesTag, 1000085, Services{Peer: &PeerCheck{1, "u"}, Forbidden: true, Reports: []NodeReport{{1, true, true, true, nil, nil, true,
		map[string]string{"k": "v"}, map[string]string{"L": "SSL"}, nil, map[string]int64{"L": 2}, []Override{{"a", "b", "c", "d", true}},
		[]StalledWork{{"p", "e", "c", true}}, []Link{{3, true, "L", "h:1", true, "e", true, 4, new(ids.NodeID(5)), "u"}},
		[]Duplicate{{6, []string{"h"}}}, []fallback.Fallback{{Effect: "f", Error: "e", Fix: "c"}},
		map[ids.NodeID]int64{2: 300}, &Members{[]ids.NodeID{7}, []ids.NodeID{8}, []ids.NodeID{9}},
		[]fair.TableStats{{Table: "t", Entries: 1, Bytes: 2, Limit: 3, Refusals: 4, Creator: &fair.Owner{User: "u"}, LastRefused: &fair.Owner{Client: "c"}}},
		&fair.Owner{Address: netip.IPv6Loopback()}, map[ids.NodeID]int64{3: 400}, &Probes{},
		[]RefusedClients{{"r", "L", "p", "c", true, 1, []string{"a"}, UsageKey{User: "u"}, "e"}}, []UsageKey{{ClientID: "c"}}, []UsageKey{{ClientID: "n"}},
		[]string{"u"}, map[string]int64{"L": 5}, nil, []VolatileDir{{"p", "c"}}}}},
		`{"peer":{"node":1,"denied":"u"},"reports":[{"node":1,"broker":true,"controller":true,"knowsLeader":true,"hidesTopics":true,`+
			`"settings":{"k":"v"},"listeners":{"L":"SSL"},"certificateEnds":{"L":2},`+
			`"overrides":[{"fileKey":"a","fileValue":"b","key":"c","value":"d","ofNode":true}],`+
			`"stalled":[{"problem":"p","error":"e","cure":"c","needsCluster":true}],"links":[{"to":3,"toBroker":true,"listener":"L",`+
			`"address":"h:1","bootstrap":true,"error":"e","refused":true,"expiredAt":4,"answered":5,"denied":"u"}],`+
			`"duplicates":[{"node":6,"hosts":["h"]}],"fallbacks":[{"effect":"f","error":"e","cure":"c"}],`+
			`"slowFollowers":{"2":300},"members":{"voters":[7],"unfenced":[8],"fenced":[9]},`+
			`"clientState":[{"table":"t","entries":1,"bytes":2,"limit":3,"refusals":4,"creator":{"user":"u"},"lastRefused":{"clientId":"c"}}],`+
			`"stalledReader":{"address":"::1"},"writeDelays":{"3":400},"probes":[{},{},{},{}],`+
			`"refused":[{"reason":"r","listener":"L","problem":"p","cure":"c","harmful":true,"count":1,"addresses":["a"],`+
			`"client":{"user":"u"},"error":"e"}],"oldLogins":[{"clientId":"c"}],"newLogins":[{"clientId":"n"}],`+
			`"unenforced":["u"],"revocationsDue":{"L":5},"volatileDirs":[{"problem":"p","cure":"c"}]}],"forbidden":true}`),
	pin(PreviewDeletionTag, 1000330, []string{"t"}, `["t"]`),
	pin(DeletionOutcomesTag, 1000330, []DeletionOutcome{{1, new("m"), 2}}, `[{"error":1,"message":"m","keptMs":2}]`),
	pin(InheritedTag, 1000331, Inherited{map[string]string{"k": "v"}}, `{"values":{"k":"v"}}`),
	pin(UnfinishedTag, 1000332, [][2]ids.Offset{{1, 2}}, `[[1,2]]`),
	pin(servicesTag, 1000085, Services{true, "http://:1", true, &RegistryHealth{"a", "b", 1, 2, 3}, nil, nil, nil, false, nil},
		`{"switched":true,"registry":"http://:1","readOnly":true,"health":{"unreadable":"a","unwritable":"b","skipped":1,"firstSkipped":2,"lostId":3}}`),
}

func field(number uint32, value string) *kmsg.Tags {
	tags := new(kmsg.Tags)
	tags.Set(number, []byte(value))
	return tags
}

func contents(tags *kmsg.Tags) map[uint32]string {
	out := map[uint32]string{}
	tags.Each(func(number uint32, value []byte) { out[number] = string(value) })
	return out
}

func TestPayloadsKeepTheirBytes(t *testing.T) {
	for _, p := range payloads {
		var written kmsg.Tags
		p.set(p.value, &written)
		if got := contents(&written); !maps.Equal(got, map[uint32]string{p.number: p.bytes}) {
			t.Errorf("%T became %#v, want %q in tag %d", p.value, got, p.bytes, p.number)
		}
		if got, ok := p.get(field(p.number, p.bytes)); !ok || !reflect.DeepEqual(got, p.value) {
			t.Errorf("tag %d became %+v, want %+v", p.number, got, p.value)
		}
		if _, ok := p.get(field(p.number+1, p.bytes)); ok {
			t.Errorf("tag %d was read from another number", p.number)
		}
	}
	if LetterTag != 1000003 || occupiedTag != 1000007 || OtherHistoryTag != 1000012 || AllConfigsTag != 1000091 ||
		MustKeepTag != 1000064 || CopyTag != 1000340 || OutdatedDisksTag != 1000320 || PausedTag != 1000380 {
		t.Error("a flag has changed its number")
	}
}

// If such a request were read as one without an epoch, it would delete a topic that has returned.
func TestPurgeWithMalformedEpochMeansNoTopic(t *testing.T) {
	for _, text := range []string{"x", "012", "+1", "4294967297"} {
		if got, ok := PurgeTag.Get(field(1000061, text)); !ok || got != (Purge{Deleted: true, LeaderEpoch: ids.NoEpoch}) {
			t.Errorf("%q became %+v", text, got)
		}
	}
}

// Produce looks for two tags in each partition.
func TestAbsentTagCostsNoAllocation(t *testing.T) {
	var tags kmsg.Tags
	if n := testing.AllocsPerRun(10, func() { RestoredBatchesTag.Get(&tags) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func FuzzPayloads(f *testing.F) {
	for i, p := range payloads {
		f.Add(uint8(i), p.bytes)
		f.Add(uint8(i), p.bytes[:len(p.bytes)/2])
	}
	f.Fuzz(func(t *testing.T, row uint8, data string) {
		p := payloads[int(row)%len(payloads)]
		value, ok := p.get(field(p.number, data))
		if !ok {
			return
		}
		var once, twice kmsg.Tags
		p.set(value, &once)
		value, ok = p.get(&once)
		p.set(value, &twice)
		if !ok || !maps.Equal(contents(&once), contents(&twice)) {
			t.Errorf("%#v became %#v", contents(&once), contents(&twice))
		}
	})
}

func TestGregorIsToldFromApacheKafka(t *testing.T) {
	current, err := NewIncarnation(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	node := Registration{Incarnation: current, Features: []string{"gregor.acl.groups.teams"}}
	if !Supports(node, Gregor) || Supports(Registration{Incarnation: ids.UUID(id)}, Gregor) {
		t.Error("wrong answer for a registration")
	}
	if !Supports(node, ACLGroups("teams")) || Supports(node, ACLGroups("roles")) {
		t.Error("wrong answer for the groups of a claim")
	}
	req, resp := new(kmsg.ApiVersionsRequest), new(kmsg.ApiVersionsResponse)
	Ask(req, GregorPeer)
	if !maps.Equal(contents(&req.UnknownTags), map[uint32]string{1000005: ""}) {
		t.Errorf("the request has %v", req.UnknownTags)
	}
	byKafka := PeerOf(resp)
	if Announce(req, resp); Supports(byKafka, GregorPeer) || !Supports(PeerOf(resp), GregorPeer) {
		t.Error("wrong answer for a peer")
	}
}

// A rolling upgrade needs these signs.
func TestTheLastReleaseFindsItsCapabilities(t *testing.T) {
	if current, err := NewIncarnation(rand.Reader); err != nil || string(current[:7]) != "gregor\x81" {
		t.Errorf("the incarnation id is %q: %v", current[:], err)
	}
	for _, tag := range []uint32{1000003, 1000005} {
		req, resp := new(kmsg.ApiVersionsRequest), new(kmsg.ApiVersionsResponse)
		Flag(tag).Set(&req.UnknownTags)
		if Announce(req, resp); !maps.Equal(contents(&resp.UnknownTags), map[uint32]string{tag: ""}) {
			t.Errorf("tag %d: the response has %v", tag, resp.UnknownTags)
		}
	}
}
