package extensions

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// sentCall is the carrier that Send has made for one request.
type sentCall struct {
	*Declaration
	carrier kmsg.Request
	finds   func(kmsg.Request) bool
}

// send checks that a call has the bytes that the last release expects, and that the receiver reads the same request.
func send[Q, A any](t *testing.T, call Call[Q, A], request Q, key kmsg.Key, tag uint32, bytes string) sentCall {
	t.Helper()
	want := map[uint32]string{tag: bytes}
	sent := sentCall{Declaration: call.Declaration, finds: func(carrier kmsg.Request) bool {
		_, found, _ := call.ReadRequest(carrier)
		return found
	}}
	call.Send(t.Context(), func(_ context.Context, carrier kmsg.Request) (kmsg.Response, error) {
		sent.carrier = carrier
		return nil, errors.New("no answer")
	}, request)
	got := contents(requestTags(sent.carrier))
	if sent.carrier.Key() != key.Int16() || want[call.Tag] == "" || !maps.Equal(got, want) {
		t.Errorf("%s became %#v in %T, want %#v in %s", call.Name, got, sent.carrier, want, key.Name())
	}
	if read, _, err := call.ReadRequest(sent.carrier); err != nil || !reflect.DeepEqual(read, request) {
		t.Errorf("%s was read as %+v, %v; want %+v", call.Name, read, err, request)
	}
	return sent
}

func TestCallsKeepTheirBytesAndAreNeverConfused(t *testing.T) {
	all := []sentCall{
		send(t, FindRegistry, None{}, kmsg.DescribeCluster, 1000201, `{}`),
		send(t, SwitchToRegistry, None{}, kmsg.DescribeCluster, 1000202, `{}`),
		send(t, CheckRegistry, None{}, kmsg.DescribeCluster, 1000203, `{}`),
		send(t, CheckPeer, None{}, kmsg.DescribeCluster, 1000204, `{}`),
		send(t, SwitchToListener, ListenerRequest{"A", 2}, kmsg.DescribeCluster, 1000205, `{"listener":"A","node":2}`),
		send(t, GetReport, ReportRequest{Keys: []string{"k"}, Voters: []ids.NodeID{1}, Relay: []ids.NodeID{2}}, kmsg.DescribeCluster, 1000206,
			`{"keys":["k"],"voters":[1],"relay":[2]}`),
		send(t, GetStatus, StatusRequest{[]ids.NodeID{1}, new(ids.NodeID(0))}, kmsg.DescribeCluster, 1000207, `{"relay":[1],"callBack":0}`),
		send(t, GetUsage, UsageRequest{2, true, true}, kmsg.DescribeCluster, 1000208, `{"periods":2,"topics":true,"withoutNodes":true}`),
		send(t, GetLastUses, []ids.TopicID{{15: 1}}, kmsg.DescribeCluster, 1000300, `[[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,1]]`),
		send(t, ListHiddenQueues, []ids.TopicID{{15: 1}}, kmsg.DescribeCluster, 1000333, `[[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,1]]`),
		send(t, GetTopicRoles, []ids.TopicID{{15: 1}}, kmsg.DescribeCluster, 1000301, `[[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,1]]`),
		send(t, ListLagging, None{}, kmsg.DescribeCluster, 1000022, `{}`),
		send(t, GetOwnUsage, UsageRequest{Periods: 2}, kmsg.DescribeCluster, 1000310, `{"periods":2}`),
		send(t, GetOwnQuotas, []string{"a"}, kmsg.DescribeCluster, 1000311, `["a"]`),
		send(t, GetOwnAccess, AccessRequest{kmsg.ACLResourceTypeGroup, []string{"g"}}, kmsg.DescribeCluster, 1000312,
			`{"type":"GROUP","names":["g"]}`),
		send(t, FindNewReaders, NewName{"a", "b"}, kmsg.DescribeCluster, 1000315, `{"from":"a","to":"b"}`),
		send(t, GetLagHistory, "g", kmsg.DescribeCluster, 1000314, `"g"`),
		send(t, PauseMember, Pause{Member: Member{"g", "m"}, From: 1}, kmsg.ReadShareGroupStateSummary, 1000209,
			`{"group":"g","member":"m","from":1,"end":false}`),
		send(t, ReportProgress, ProgressReport{1, []Progress{{Member: Member{"g", "m"}}}}, kmsg.ReadShareGroupStateSummary, 1000210,
			`{"from":1,"progress":[{"group":"g","member":"m"}]}`),
		send(t, ReportWorkers, WorkersReport{1, &Workers{Group: "g"}}, kmsg.ReadShareGroupStateSummary, 1000211,
			`{"from":1,"workers":{"group":"g"}}`),
		send(t, ListJobs, JobQuery{"g", "t", 1, 2}, kmsg.DescribeShareGroupOffsets, 1000008,
			`{"topic":"t","partition":1,"limit":2}`),
		send(t, ChangeJob, GroupJobChange{"g", JobChange{"t", 1, 2, SkipJob}}, kmsg.AlterShareGroupOffsets, 1000008,
			`{"topic":"t","partition":1,"offset":2,"action":"skip"}`),
		send(t, ListQueueStarts, None{}, kmsg.ReadShareGroupStateSummary, 1000101, `{}`),
		send(t, FindRecordTimes, []Position{}, kmsg.ListOffsets, 1000021, `[]`),
		send(t, DescribeDeleted, id, kmsg.DescribeLogDirs, 1000062, unhex(idHex)),
	}
	for _, call := range all {
		if call.finds(call.Carrier.Request()) {
			t.Errorf("an ordinary request is read as %s", call.Name)
		}
		for _, other := range all {
			if other.Carrier == call.Carrier && call.finds(other.carrier) != (other.Name == call.Name) {
				t.Errorf("%s is confused with %s", call.Name, other.Name)
			}
		}
	}
}

// The handlers rely on these fields.
func TestCallWithoutItsRequiredFieldIsMalformed(t *testing.T) {
	carrier := new(kmsg.ReadShareGroupStateSummaryRequest)
	carrier.UnknownTags.Set(ReportWorkers.Tag, []byte(`{"from":1}`))
	carrier.UnknownTags.Set(ReportProgress.Tag, []byte(`{"from":1,"progress":[]}`))
	if _, found, err := ReportWorkers.ReadRequest(carrier); !found || err == nil {
		t.Errorf("ReportWorkers: found %t, error %v", found, err)
	}
	if _, found, err := ReportProgress.ReadRequest(carrier); !found || err == nil {
		t.Errorf("ReportProgress: found %t, error %v", found, err)
	}
}

// The last release also sends some calls in the tags 1000085 and 1000007.
func TestSecondFormOfACallIsIgnored(t *testing.T) {
	carrier := new(kmsg.DescribeClusterRequest)
	carrier.UnknownTags.Set(1000207, []byte(`{"relay":[1]}`))
	carrier.UnknownTags.Set(1000085, []byte(`{"status":{"relay":[1]}}`))
	if got, found, err := GetStatus.ReadRequest(carrier); !found || err != nil || len(got.Relay) != 1 {
		t.Errorf("read %+v, %t, %v", got, found, err)
	}
}

func TestNodeWithoutACallGivesNoError(t *testing.T) {
	asKafka := func(_ context.Context, carrier kmsg.Request) (kmsg.Response, error) {
		resp := carrier.ResponseKind()
		if r, ok := resp.(*kmsg.DescribeShareGroupOffsetsResponse); ok {
			r.Groups = []kmsg.DescribeShareGroupOffsetsResponseGroup{{ErrorCode: kerr.NotCoordinator.Code}}
		}
		return resp, nil
	}
	if _, answered, err := ListJobs.Send(t.Context(), asKafka, JobQuery{}); answered || err != nil {
		t.Errorf("ListJobs: answered %t, error %v", answered, err)
	}
	if _, answered, err := GetReport.Send(t.Context(), asKafka, ReportRequest{}); answered || err != nil {
		t.Errorf("GetReport: answered %t, error %v", answered, err)
	}
}

func TestSearchOfAnOrdinaryProduceAllocatesNothing(t *testing.T) {
	req := &kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{{Partitions: make([]kmsg.ProduceRequestTopicPartition, 9)}}}
	if n := testing.AllocsPerRun(10, func() { AppendRestored.ReadRequest(req) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
