package decide

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Only __remote_log_metadata says which remote segments a tiered topic has. Apache Kafka does not protect it.

// checkRemoteMetadataDeletion refuses to delete that topic while tiered topics exist.
func (e *Env) checkRemoteMetadataDeletion(topic string) *Error {
	if topic != ids.RemoteMetadataTopic || !e.hasTieredTopic() {
		return nil
	}
	return errorf(kerr.PolicyViolation, "%s says where the records of tiered topics are: first delete these topics with --purge, or turn their remote storage off.", topic)
}

// checkRemoteMetadataSetting refuses a change that would let its records expire while tiered topics exist.
func (e *Env) checkRemoteMetadataSetting(res image.Resource, s setting) *Error {
	if res.Type != image.TopicResource || res.Name != ids.RemoteMetadataTopic {
		return nil
	}
	safe, protected := map[string]string{prop.RetentionMs.Name(): "-1", prop.RetentionBytes.Name(): "-1", prop.CleanupPolicy.Name(): "delete"}[s.name]
	if !protected || s.value != nil && strings.TrimSpace(*s.value) == safe || !e.hasTieredTopic() {
		return nil
	}
	return errorf(kerr.InvalidConfig, "%s says where the records of tiered topics are: keep %s=%s while such topics exist.", res.Name, s.name, safe)
}

// hasTieredTopic also counts the deleted topics that can return.
func (e *Env) hasTieredTopic() bool {
	return e.Image.Configs.HasTieredTopic() || slices.ContainsFunc(e.Image.DeletedIDs(), func(id ids.TopicID) bool {
		t := e.Image.Deleted(id)
		return t != nil && isTiered(t.Settings())
	})
}

func isTiered(settings map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(settings[prop.RemoteStorageEnable.Name()]), "true")
}
