package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/human"
)

// warnOfOrderedGroups names the share groups with an order that read topics with new partitions. It does not fail,
// because the partitions are added all the same.
func warnOfOrderedGroups(cmd *cobra.Command, o *Options, topics []string) {
	if len(topics) == 0 {
		return
	}
	_ = o.Run(func(cl *kgo.Client) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), 5*time.Second)
		defer cancel()
		if allowed, err := admin.ClusterOperations(ctx, cl); err == nil && allowed&(1<<kmsg.ACLOperationDescribe) == 0 {
			fmt.Fprintln(cmd.ErrOrStderr(), "warning: not checked whether a share group that this user may not describe has an order, "+
				"which new partitions break; that needs DESCRIBE on the cluster")
		}
		ordered, unknown := share.OrderedTopics(ctx, cl)
		for _, group := range slices.Sorted(maps.Keys(unknown)) {
			if slices.ContainsFunc(unknown[group], func(topic string) bool { return slices.Contains(topics, topic) }) {
				fmt.Fprintf(cmd.ErrOrStderr(), "warning: not checked whether the share group %s has an order, "+
					"which new partitions break; that needs DESCRIBE_CONFIGS on the group\n", human.Text(group))
			}
		}
		for _, group := range slices.Sorted(maps.Keys(ordered)) {
			for _, topic := range ordered[group] {
				if slices.Contains(topics, topic) {
					fmt.Fprintf(cmd.ErrOrStderr(), "warning: the share group %s reads %s in order, and new records of a key may now overtake unfinished ones in its old partition; "+
						"pause the producers until 'gregor share list' shows no lag\n", human.Text(group), topic)
				}
			}
		}
		return nil
	})
}
