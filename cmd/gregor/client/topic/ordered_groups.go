package topic

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/config"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// warnOfOrderedGroups names the share groups with an order that read topics with new partitions. It leaves out the groups
// that it cannot describe, because the partitions are added all the same.
func warnOfOrderedGroups(cmd *cobra.Command, o *client.Options, topics []string) {
	if len(topics) == 0 {
		return
	}
	_ = o.Run(func(cl *kgo.Client) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), 5*time.Second)
		defer cancel()
		groups, _ := kadm.NewClient(cl).ListGroupsByType(ctx, []string{"share"})
		for _, group := range groups.Groups() {
			for _, topic := range orderedTopics(ctx, cl, group) {
				if slices.Contains(topics, topic) {
					fmt.Fprintf(cmd.ErrOrStderr(), "warning: the share group %s reads %s in order, and new records of a key may now overtake unfinished ones in its old partition; "+
						"pause the producers until 'gregor share list' shows no lag\n", command.Text(group), topic)
				}
			}
		}
		return nil
	})
}

// orderedTopics returns the topics of a share group, if it has an order.
func orderedTopics(ctx context.Context, cl *kgo.Client, group string) (topics []string) {
	entries, _ := config.Describe(ctx, cl, config.Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: group}, false)
	if !slices.ContainsFunc(entries, func(e config.Entry) bool {
		return e.Key == prop.GregorShareOrder.Name() && e.Value != nil && strings.TrimSpace(*e.Value) != "none"
	}) {
		return nil
	}
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}
	if resp, err := req.RequestWith(ctx, cl); err == nil && len(resp.Groups) == 1 {
		for _, t := range resp.Groups[0].Topics {
			topics = append(topics, t.Topic)
		}
	}
	return topics
}
