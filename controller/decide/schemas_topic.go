package decide

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// checkSchemasSetting refuses a change that would let schemas expire. A registry sets the topic's deletion protection.
func checkSchemasSetting(e *Env, res image.Resource, s setting) *Error {
	if res.Type != image.TopicResource || res.Name != ids.SchemasTopic || s.name != prop.CleanupPolicy.Name() ||
		s.value != nil && strings.TrimSpace(*s.value) == "compact" || e.deleted().checkProtection(res.Name) == nil {
		return nil
	}
	return errorf(kerr.InvalidConfig, "%s has the schemas of the registry, and retention would delete them: keep cleanup.policy=compact.", res.Name)
}
