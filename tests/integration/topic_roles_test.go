//go:build synctests

package integration

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/config"
)

func TestATopicWithARoleIsNeverUnused(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := securedWith("team")
		o.Properties = rig.WithDefaults(o.Properties, "gregor.audit.log.topic", "audit", "gregor.audit.log.file", filepath.Join(t.TempDir(), "audit.log"))
		for _, name := range []string{"audit", "letters"} {
			o.ACLs = append(o.ACLs, rig.ACL{User: "team", Operation: "describe", Resource: "topic", Name: name})
		}
		s := startUses(t, o)
		for _, name := range []string{"copy", "gone-counts-changelog", "letters", "my-app-all-counts-changelog"} {
			s.CreateTopic(name, nil, []int32{1})
		}
		schemas := s.CreateTopic(ids.SchemasTopic, nil, []int32{1})
		s.commit("my-app", 0)
		s.Must(config.Change(s.Ctx, s.Client, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: "copy"},
			map[string]string{"gregor.mirror.source": extensions.FromBackup}, nil))
		s.Must(config.Change(s.Ctx, s.Client, config.Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: "senders"},
			map[string]string{"errors.deadletterqueue.topic.name": "letters"}, nil))
		time.Sleep(time.Minute)

		s.wantUnused("20s", "gone-counts-changelog t", 0, nothingElse)
		for name, role := range map[string]string{
			ids.SchemasTopic:              "It stores the schemas of the registry.",
			"audit":                       "The nodes write their audit log to it.",
			"copy":                        "A mirror or a restore fills it.",
			"letters":                     "It gets the dead letters of senders.",
			"my-app-all-counts-changelog": "It stores state of the streams application my-app.",
		} {
			s.topic("delete --dry-run "+name, 0, "\n"+role+"\n"+name+": would be deleted")
		}
		s.topic("describe letters", 0, `\nIt gets the dead letters of senders`)

		s.user = "team"
		s.wantUnused("20s", "t", 0, nothingElse)
		out, _ := s.tryTopic(s.Ctx, "describe letters")
		if strings.Contains(out, "senders") || !strings.Contains(out, "a queue that you may not describe") {
			t.Errorf("the team sees:\n%s", out)
		}
		roles, answered, err := extensions.GetTopicRoles.Send(s.Ctx, s.clientOf("team", "secret").Broker(1).Request, []ids.TopicID{schemas})
		if !answered || len(roles) > 0 {
			t.Errorf("the team learns %+v, %v", roles, err)
		}
	})
}

func TestTheLagOfAQueueThatHasNotStartedIsUnknown(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := startUses(t, rig.Options{})
		s.CreateTopic("jobs", nil, []int32{1})
		s.writeAs("shop", "jobs")
		join := &kmsg.ShareGroupHeartbeatRequest{GroupID: "q", MemberID: "m", SubscribedTopicNames: []string{"jobs"}}
		for range 5 { // the coordinator may still be loading
			_, _ = join.RequestWith(s.Ctx, s.Client)
			time.Sleep(2 * time.Second)
		}
		s.topic("describe jobs", 0, `\nq +share +1 +-\n`)
	})
}
