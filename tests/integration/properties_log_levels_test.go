package integration

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// loggerChange returns a request that changes a log level of node 1.
func loggerChange(op kmsg.IncrementalAlterConfigOp, logger, level string) *kmsg.IncrementalAlterConfigsRequest {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: logger, Op: op, Value: &level}
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: "1",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change}}}
	return req
}

// levelsOf returns the levels that DescribeConfigs returns for loggers.
func levelsOf(resp *kmsg.DescribeConfigsResponse, loggers ...string) string {
	levels := map[string]string{}
	for _, c := range resp.Resources[0].Configs {
		levels[c.Name] = *c.Value
	}
	var out []string
	for _, logger := range loggers {
		out = append(out, levels[logger])
	}
	return strings.Join(out, " ")
}

func describeLoggers() *kmsg.DescribeConfigsRequest {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: "1"}}
	return req
}

// A change of a log level, also under the name of a logger of Kafka, has an effect at once, and is in
// the audit log.
func TestLogLevelsChange(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		audit := filepath.Join(t.TempDir(), "audit.log")
		b := startBroker(t, "gregor.audit.log.file="+audit)
		const set, unset, add = kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpDelete, kmsg.IncrementalAlterConfigOpAppend
		for _, step := range []struct {
			op            kmsg.IncrementalAlterConfigOp
			logger, level string
			err           error
			levels        string // of kafka.request.logger, kafka.server.ReplicaManager, broker.groups and root
		}{
			{set, "kafka.request.logger", "INFO", nil, "INFO INFO INFO INFO"},
			{unset, "kafka.request.logger", "", nil, "INFO INFO INFO INFO"},
			{set, "kafka", "ERROR", nil, "ERROR ERROR ERROR INFO"},
			{set, "kafka.server.ReplicaManager", "TRACE", nil, "ERROR TRACE ERROR INFO"},
			{set, "root", "WARN", nil, "ERROR TRACE ERROR WARN"},
			{unset, "kafka", "", nil, "WARN TRACE WARN WARN"},
			{set, "root", "INFO", nil, "INFO TRACE INFO INFO"},
			{add, "root", "INFO", kerr.InvalidRequest, "INFO TRACE INFO INFO"},
			{unset, "root", "", kerr.InvalidRequest, "INFO TRACE INFO INFO"},
			{set, "root", "info", kerr.InvalidConfig, "INFO TRACE INFO INFO"},
			{set, "no.such.logger", "INFO", kerr.InvalidConfig, "INFO TRACE INFO INFO"},
			{set, "kafka.request.logger", "DEBUG", nil, "DEBUG TRACE INFO INFO"},
		} {
			resp := ask[*kmsg.IncrementalAlterConfigsResponse](b, loggerChange(step.op, step.logger, step.level))
			if err := kerr.ErrorForCode(resp.Resources[0].ErrorCode); err != step.err {
				t.Errorf("%s=%s: %v, want %v", step.logger, step.level, err, step.err)
			}
			got := levelsOf(ask[*kmsg.DescribeConfigsResponse](b, describeLoggers()), "kafka.request.logger", "kafka.server.ReplicaManager", "broker.groups", "root")
			if got != step.levels {
				t.Errorf("after %s=%s: %s, want %s", step.logger, step.level, got, step.levels)
			}
		}
		b.AwaitOutput("broker.requests Completed a request")
		rig.AwaitFile(t, audit, `"request":"IncrementalAlterConfigs","changes":\[\{"record":"IncrementalAlterConfigs".*"Name":"kafka.server.ReplicaManager"`)
	})
}

// A controller changes its log levels when it is asked directly (KIP-919).
func TestLogLevelsOfAController(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := rig.Launch(t, "server", rig.Formatted(t, "process.roles=controller", "listeners=CONTROLLER://127.0.0.1:0"))
		p.AwaitOutput("Kafka Server started")
		address := rig.BoundControllers.FindStringSubmatch(p.Stdout.String())[1]
		cl, err := loopback.NewClient(kgo.SeedBrokers(address))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		resp, err := cl.SeedBrokers()[0].Request(ctx, loggerChange(kmsg.IncrementalAlterConfigOpSet, "org.apache.kafka.controller", "DEBUG"))
		if err != nil || resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode != 0 {
			t.Fatalf("%+v, %v", resp, err)
		}
		resp, err = cl.SeedBrokers()[0].Request(ctx, describeLoggers())
		if err != nil || levelsOf(resp.(*kmsg.DescribeConfigsResponse), "controller", "root") != "DEBUG INFO" {
			t.Errorf("%+v, %v", resp, err)
		}
	})
}
