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
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func extension(topic, key, wanted, current string) (Extension, bool) {
	const defaultLagMs = 500
	changelog := kmsg.TopicInfo{Topic: topic, Configs: []kmsg.TopicInfoConfig{{Key: key, Value: wanted}}}
	return ExtensionOf(changelog, map[string]string{key: current}, defaultLagMs)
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
		{"retention.ms", "long", "1000", false},
		{"segment.ms", "2000", "1000", false},
	} {
		e, isNeeded := extension("log", c.key, c.wanted, c.current)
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
			e, _ := extension(fmt.Sprint("log", i), "retention.ms", "2000", "1000")
			extensions = append(extensions, e)
			resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{ResourceName: e.ResourceName, ErrorCode: code})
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
		if !strings.Contains(got, "[log0 retention.ms=2000 log2 retention.ms=2000]") || !strings.Contains(got, "TOPIC_AUTHORIZATION_FAILED") {
			t.Errorf("the warning has %s", got)
		}
	})
}
