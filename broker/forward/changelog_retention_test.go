package forward

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func extension(t *testing.T, topic, key, wanted, current string) (Extension, bool) {
	t.Helper()
	broker, err := configs.Resolve(map[string]string{"process.roles": "broker", "node.id": "1", "controller.listener.names": "CONTROLLER",
		"log.cleaner.min.compaction.lag.ms": "500", "log.retention.ms": "5000"})
	if err != nil {
		t.Fatal(err)
	}
	defaults := configs.ResolveDefaults(configs.Topic, broker)
	changelog := kmsg.TopicInfo{Topic: topic, Configs: []kmsg.TopicInfoConfig{{Key: key, Value: wanted}}}
	return ExtensionOf(changelog, defaults.Overlay(map[string]string{key: current}))
}

func TestExtensionOnlyRaisesTheTimesOfAStore(t *testing.T) {
	for _, c := range []struct {
		key, wanted, current string
		isNeeded             bool
	}{
		{"retention.ms", "2000", "1000", true},
		{"retention.ms", "-1", " 1000", true},
		{"min.compaction.lag.ms", "2000", "0", true},
		{"min.compaction.lag.ms", "2000", "", true},
		{"min.compaction.lag.ms", "400", "", false},
		{"retention.ms", "1000", "1000", false},
		{"retention.ms", "1000", "2000", false},
		{"retention.ms", "1000", "-1", false},
		{"retention.ms", "1000", "", false},
		{"retention.ms", "9000", "", true},
		{"retention.ms", "long", "1000", false},
		{"segment.ms", "2000", "1000", false},
	} {
		e, isNeeded := extension(t, "log", c.key, c.wanted, c.current)
		if isNeeded != c.isNeeded || isNeeded && *e.Configs[0].Value != c.wanted {
			t.Errorf("%+v: got %v, %+v", c, isNeeded, e)
		}
	}
}

func TestOneWarningNamesTheRefusedChangelogsWithTheirValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resp := &kmsg.IncrementalAlterConfigsResponse{Version: 1}
		var extensions []Extension
		denied := kerr.TopicAuthorizationFailed.Code
		for i, code := range []int16{denied, 0, denied} {
			e, _ := extension(t, fmt.Sprint("log", i), "retention.ms", "2000", "1000")
			extensions = append(extensions, e)
			resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{ResourceName: e.ResourceName, ErrorCode: code, ErrorMessage: new("the reason")})
		}
		c := &cluster{do: func(context.Context, ids.NodeID, kmsg.Request) (kmsg.Response, error) {
			return &kmsg.EnvelopeResponse{ResponseData: frame.AppendResponse(nil, apikey.IncrementalAlterConfigs, 1, 0, resp)[4:]}, nil
		}}
		core, logs := observer.New(zap.WarnLevel)
		topics := NewInternalTopics(c.client(), zap.New(core))
		defer topics.client.Close()
		for range 100 { // members join while no controller answers
			topics.Extend("app", extensions, Origin{})
		}
		topics.client.SetLeader(leader(1, 1))
		synctest.Wait()
		if logs.Len() != 1 {
			t.Fatalf("got the warnings %v, want one", logs.All())
		}
		got := fmt.Sprint(logs.All()[0].ContextMap())
		if !strings.Contains(got, "[log0 retention.ms=2000 log2 retention.ms=2000]") || !strings.Contains(got, "TOPIC_AUTHORIZATION_FAILED") || !strings.Contains(got, "the reason") {
			t.Errorf("the warning has %s", got)
		}
	})
}

func TestExtensionsWithoutAControllerAreBoundedAndReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		topics := NewInternalTopics(new(cluster).client(), zap.New(core))
		e, _ := extension(t, "", "retention.ms", "2000", "1000")
		var extensions []Extension
		for i := range maxAttempts + 1 {
			e.ResourceName = fmt.Sprint("log", i)
			extensions = append(extensions, e)
		}
		topics.Extend("app", extensions, Origin{})
		topics.client.Close()
		synctest.Wait()
		var reported int64
		for _, entry := range logs.All() {
			reported += entry.ContextMap()["count"].(int64)
		}
		if reported != maxAttempts || len(topics.extending) > 0 {
			t.Errorf("%d changes are reported, and %d still wait; want %d and 0", reported, len(topics.extending), maxAttempts)
		}
	})
}
