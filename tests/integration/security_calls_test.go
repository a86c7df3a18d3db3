//go:build synctests

package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/audit"
	"github.com/gregorbroker/gregor/groupcoord/claims"
	ext "github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
)

// callExamples maps a call to a function that sends it, and returns the carrier's response.
type callExamples map[*ext.Declaration]func(context.Context, *kgo.Broker) (kmsg.Response, error)

func addExample[Q, A any](all callExamples, call ext.Call[Q, A], request Q) {
	all[call.Declaration] = func(ctx context.Context, to *kgo.Broker) (resp kmsg.Response, err error) {
		call.Send(ctx, func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
			resp, err = to.Request(ctx, req)
			return resp, err
		}, request)
		return resp, err
	}
}

func newCallExamples() callExamples {
	produce := func(tag ext.Tag[[]byte]) *kmsg.ProduceRequest {
		topic := kmsg.ProduceRequestTopic{Topic: "t", Partitions: make([]kmsg.ProduceRequestTopicPartition, 1)}
		tag.Set(&topic.Partitions[0].UnknownTags, nil)
		return &kmsg.ProduceRequest{Acks: -1, Topics: []kmsg.ProduceRequestTopic{topic}}
	}
	all, member := callExamples{}, ext.Member{Group: "g", ID: "m"}
	addExample(all, ext.CheckPeer, ext.None{})
	addExample(all, ext.GetReport, ext.ReportRequest{})
	addExample(all, ext.GetStatus, ext.StatusRequest{})
	addExample(all, ext.GetUsage, ext.UsageRequest{Periods: 1})
	addExample(all, ext.GetLastUses, []ids.TopicID{{1}})
	addExample(all, ext.ListHiddenQueues, []ids.TopicID{{1}})
	addExample(all, ext.GetTopicRoles, []ids.TopicID{{1}})
	addExample(all, ext.ListLagging, ext.None{})
	addExample(all, ext.GetLagHistory, "g")
	addExample(all, ext.GetOwnAccess, ext.AccessRequest{})
	addExample(all, ext.FindNewReaders, ext.NewName{From: "t", To: "u"})
	addExample(all, ext.GetOwnUsage, ext.UsageRequest{Periods: 1})
	addExample(all, ext.GetOwnQuotas, nil)
	addExample(all, ext.SwitchToListener, ext.ListenerRequest{Listener: "UNKNOWN", Node: 1})
	addExample(all, ext.FindRegistry, ext.None{})
	addExample(all, ext.SwitchToRegistry, ext.None{})
	addExample(all, ext.CheckRegistry, ext.None{})
	addExample(all, ext.AppendSchemas, produce(ext.SchemasBatchTag))
	addExample(all, ext.AppendRestored, produce(ext.RestoredBatchesTag))
	addExample(all, ext.FindRecordTimes, []ext.Position{{}})
	addExample(all, ext.DescribeDeleted, ids.TopicID{})
	addExample(all, ext.EndDeletedTransaction, ext.DeletedMarker{ID: ids.TopicID{1}})
	addExample(all, ext.ListJobs, ext.JobQuery{Group: "g", Topic: "t"})
	addExample(all, ext.ChangeJob, ext.GroupJobChange{Group: "g", JobChange: ext.JobChange{Topic: "t", Action: ext.SkipJob}})
	addExample(all, failures.Redrive, failures.Request{Group: "g", Topic: "t"})
	addExample(all, claims.Call, claims.Request{Op: claims.List})
	addExample(all, ext.PauseMember, ext.Pause{Member: member})
	addExample(all, ext.ReportProgress, ext.ProgressReport{Progress: []ext.Progress{{Member: member}}})
	addExample(all, ext.ListQueueStarts, ext.None{})
	addExample(all, ext.ReportWorkers, ext.WorkersReport{Workers: &ext.Workers{Group: "g"}})
	addExample(all, ext.ResumeLetters, &kmsg.ReadShareGroupStateSummaryRequest{GroupID: "g"})
	return all
}

// Each call is sent by a user with exactly its permissions, and by one user for each permission that may be missing.
func TestEachCallNeedsItsPermissionsAndARefusalIsAudited(t *testing.T) {
	resourceNames := map[kmsg.ACLResourceType]string{
		kmsg.ACLResourceTypeCluster: "kafka-cluster", kmsg.ACLResourceTypeGroup: "g", kmsg.ACLResourceTypeTopic: "t"}
	// These examples have the same empty answer when they are allowed.
	withoutAnswer := []string{"switch-to-listener", "pause-member", "report-progress", "resume-letters"}
	userOf := func(call *ext.Declaration, lacks int) string { return fmt.Sprint(call.Name, "-", lacks) }
	rig.Run(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "audit.log")
		o := securedWith()
		o.Properties = map[string]string{"gregor.audit.log.file": file, "gregor.http.listener": "127.0.0.1:0",
			"gregor.http.allow.anonymous": "true"}
		for _, call := range ext.Calls() {
			for lacks := range len(call.Needs) + 1 {
				o.Users = append(o.Users, rig.User{Name: userOf(call, lacks), Password: "secret"})
				for i, p := range call.Needs {
					if i != lacks {
						o.ACLs = append(o.ACLs, rig.ACL{User: userOf(call, lacks), Operation: p.Operation.String(),
							Resource: p.Resource.String(), Name: resourceNames[p.Resource]})
					}
				}
			}
		}
		c, examples := startBackedUp(t, "", o), newCallExamples()
		for _, call := range ext.Calls() {
			if examples[call] == nil {
				t.Fatalf("add an example of %s to newCallExamples", call.Name)
			}
			sendAs := func(user string) string {
				resp, err := examples[call](c.Ctx, c.clientOf(user, "secret").Broker(1))
				rig.Must(t, err)
				return string(resp.AppendTo(nil))
			}
			before := scrape(c.Rig, 1)
			answer := sendAs(userOf(call, len(call.Needs)))
			for lacks, p := range call.Needs {
				user := userOf(call, lacks)
				if sendAs(user) == answer && !slices.Contains(withoutAnswer, call.Name) {
					t.Errorf("%s has the same answer without %v", call.Name, p)
				}
				want := fmt.Sprintf("%v %v:%s", p.Operation, p.Resource, resourceNames[p.Resource])
				rig.Until(t, "the denial of "+user, func() bool { return slices.Equal(denialsOf(t, file, user), []string{want}) })
			}
			after := scrape(c.Rig, 1)
			for result, want := range map[string]int{"allowed": 1, "denied": len(call.Needs)} {
				name := fmt.Sprintf(`gregor_calls_total{call=%q,result=%q}`, call.Name, result)
				if got := int(after[name] - before[name]); got != want {
					t.Errorf("%s has grown by %d, want %d", name, got, want)
				}
			}
		}
	})
}

// denialsOf returns the operation and the resource of each denial that an audit log has for a user.
func denialsOf(t testing.TB, file, user string) (denials []string) {
	text, err := os.ReadFile(file)
	rig.Must(t, err)
	for line := range strings.Lines(string(text)) {
		var e audit.Entry
		if json.Unmarshal([]byte(line), &e) == nil && e.Event == audit.Denied && e.Principal == "User:"+user {
			denials = append(denials, e.Operation+" "+e.Resource)
		}
	}
	return denials
}
