package share

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/config"
	groups "github.com/gregorbroker/gregor/tools/admin/group"
)

// OrderedTopics returns the topics of each share group that has an order, and those of each group whose settings the
// user may not read. It leaves out the groups that the user may not describe. After an error, further groups are missing.
func OrderedTopics(ctx context.Context, cl *kgo.Client) (ordered, unknown map[string][]string, _ error) {
	listed, err := groups.List(ctx, cl)
	var names []string
	for _, g := range listed {
		if g.IsShare() {
			names = append(names, g.Group)
		}
	}
	ordered, unknown = map[string][]string{}, map[string][]string{}
	key := prop.GregorShareOrder.Name()
	for some := range slices.Chunk(names, config.ResourcesPerRequest) {
		settings, failed := config.Ask(ctx, cl, kmsg.ConfigResourceTypeGroupConfig, some, key)
		err = cmp.Or(err, failed)
		offsets := AskOffsets(ctx, cl, some...)
		for _, s := range settings {
			name, into := s.ResourceName, ordered
			if order := strings.TrimSpace(config.Values(&s)[key]); s.ErrorCode != 0 {
				into = unknown
			} else if order == "" || order == "none" {
				continue
			}
			if !errors.Is(offsets[name].Err, kerr.GroupIDNotFound) {
				err = cmp.Or(err, offsets[name].Err)
			}
			for _, t := range offsets[name].Topics {
				into[name] = append(into[name], t.Topic)
			}
		}
	}
	return ordered, unknown, err
}
