package parts

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

// IsSameTopic returns the check of a plan, which fails if a name no longer belongs to the topic with this id.
func IsSameTopic(name, id string) func(context.Context, *kgo.Client) error {
	return func(ctx context.Context, cl *kgo.Client) error {
		found, err := admin.FindTopics(ctx, cl, name)
		if err = cmp.Or(err, admin.TopicError(found[name])); err == nil && ids.UUID(found[name].TopicID).String() != id {
			return fmt.Errorf("topic %s was deleted and created again after the preview", name)
		}
		return err
	}
}
