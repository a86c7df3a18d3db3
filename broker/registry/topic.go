package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

// protections are the settings that the topic gets unless it has its own values. An id that is lost would be given out again.
var protections = [][2]string{
	{prop.FlushMessages.Name(), "1"},
	{prop.UncleanLeaderElectionEnable.Name(), "false"},
	{prop.GregorDeletionProtection.Name(), "true"}, // last, because a quorum with Apache Kafka refuses it
}

var errBrokerDenied = errors.New("the brokers' own user is missing an ACL: allow it CREATE, READ, WRITE and ALTER_CONFIGS on the topic " + ids.SchemasTopic)

// explainDenial replaces TOPIC_AUTHORIZATION_FAILED, which the user of an HTTP request would take for a lack of their own permissions.
func explainDenial(err error) error {
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return errBrokerDenied
	}
	return err
}

// createTopic returns a *subjects.Error if the controller refuses.
func (s *Store) createTopic(ctx context.Context, validateOnly bool) error {
	replicas := min(3, int(s.o.Config().Int(prop.OffsetsTopicReplicationFactor)))
	t := kmsg.CreateTopicsRequestTopic{Topic: ids.SchemasTopic, NumPartitions: 1, ReplicationFactor: int16(replicas)}
	for _, c := range append([][2]string{{prop.CleanupPolicy.Name(), "compact"}, {prop.CompressionType.Name(), "producer"},
		{prop.MinInsyncReplicas.Name(), strconv.Itoa((replicas + 1) / 2)}, {prop.MaxMessageBytes.Name(), strconv.Itoa(8 * schemas.MaxSchemaBytes)}}, protections...) {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c[0], Value: &c[1]})
	}
	code, err := s.requestTopic(ctx, t, validateOnly)
	if code == kerr.InvalidConfig.Code {
		t.Configs = t.Configs[:len(t.Configs)-1]
		code, err = s.requestTopic(ctx, t, validateOnly)
	}
	switch refusal := kerr.ErrorForCode(code); {
	case refusal == nil || refusal == kerr.TopicAlreadyExists || kerr.IsRetriable(refusal):
		return cmp.Or(err, refusal)
	case refusal == kerr.InvalidReplicationFactor:
		return subjects.Errorf(subjects.StoreFailed, "The topic %s needs %d brokers: start them, or lower %s.", ids.SchemasTopic, replicas, prop.OffsetsTopicReplicationFactor)
	default:
		return subjects.Errorf(subjects.StoreFailed, "The topic %s cannot be created: %v", ids.SchemasTopic, explainDenial(refusal))
	}
}

func (s *Store) requestTopic(ctx context.Context, t kmsg.CreateTopicsRequestTopic, validateOnly bool) (code int16, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	answer, err := s.o.Controller.Do(ctx, &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{t},
		TimeoutMillis: int32(requestTimeout.Milliseconds()), ValidateOnly: validateOnly})
	if resp, ok := answer.(*kmsg.CreateTopicsResponse); ok && len(resp.Topics) == 1 {
		return resp.Topics[0].ErrorCode, nil
	}
	return 0, fmt.Errorf("ask the controller: %w", cmp.Or(err, logread.ErrNoAnswer))
}

// confirmAbsence asks the active controller, because another broker may have created the topic and written to it already.
func (s *Store) confirmAbsence() error {
	code, err := s.requestTopic(s.ctx, kmsg.CreateTopicsRequestTopic{Topic: ids.SchemasTopic, NumPartitions: 1, ReplicationFactor: 1}, true)
	if refusal := kerr.ErrorForCode(code); refusal == kerr.TopicAlreadyExists || refusal == kerr.TopicAuthorizationFailed || kerr.IsRetriable(refusal) {
		return fmt.Errorf("this broker does not know the topic, and the controller answers %w", refusal)
	}
	return err
}

// protectTopic is for a topic that something else has created.
func (s *Store) protectTopic() {
	if err := s.requireCompaction(s.ctx); err != nil && s.ctx.Err() == nil {
		s.o.Logger.Warn("Retention can delete the schemas of the registry", zap.Error(err))
	}
	for _, c := range protections {
		if _, set := s.o.Image().Configs.Topic(ids.SchemasTopic)[c[0]]; !set {
			_ = s.configureTopic(s.ctx, c[0], c[1]) // the reader tries again
		}
	}
}

func (s *Store) requireCompaction(ctx context.Context) error {
	switch own := s.o.Image().Configs.Topic(ids.SchemasTopic); {
	case isRestoring(own):
		return errRestoring
	case strings.TrimSpace(own[prop.CleanupPolicy.Name()]) == "compact":
		return nil
	}
	return s.configureTopic(ctx, prop.CleanupPolicy.Name(), "compact")
}

// isRestoring reports whether the settings are those of a topic that gregor restore fills. Beside Apache Kafka,
// the command closes it with max.message.bytes.
func isRestoring(own map[string]string) bool {
	return own[prop.GregorMirrorSource.Name()] == extensions.FromBackup || own[prop.MaxMessageBytes.Name()] == "0"
}

// isMirrored reports whether the topic is closed, but not for a restore. Its schemas are then served, but cannot change.
func isMirrored(img *image.Image) bool {
	source := img.Configs.MirrorSource(ids.SchemasTopic)
	return source != "" && source != extensions.FromBackup
}

var errMirrored = subjects.Errorf(subjects.NotPermitted, "The topic %s is closed, because it has %s: "+
	"send changes to the registry of the cluster that it copies, or open it with 'gregor mirror promote'.",
	ids.SchemasTopic, prop.GregorMirrorSource)

func (s *Store) configureTopic(ctx context.Context, key, value string) error {
	if err := s.configure(ctx, kmsg.ConfigResourceTypeTopic, ids.SchemasTopic, key, value); err != nil {
		return fmt.Errorf("set %s=%s on %s: %w", key, value, ids.SchemasTopic, explainDenial(err))
	}
	s.o.Logger.Info("The schema registry has changed a setting of "+ids.SchemasTopic, zap.String("key", key), zap.String("value", value))
	return nil
}

func (s *Store) configure(ctx context.Context, kind kmsg.ConfigResourceType, name, key, value string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	answer, err := s.o.Controller.Do(ctx, &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}})
	if resp, ok := answer.(*kmsg.IncrementalAlterConfigsResponse); ok && len(resp.Resources) == 1 {
		err = kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	}
	return err
}
