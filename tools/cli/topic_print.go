package cli

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
)

func printTopicList(t io.Writer, list []topic.Sized) {
	fmt.Fprintln(t, "TOPIC\tPARTITIONS\tREPLICAS\tUNDER-REPLICATED\tWITHOUT LEADER\tSIZE")
	for _, x := range list {
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%d\t%s\n",
			human.Text(x.Topic.Topic), len(x.Partitions), x.Replicas, x.UnderReplicated, x.Leaderless, sizeText(x.Bytes, x.IsPartial))
	}
}

func sizeText(bytes int64, isPartial bool) string {
	if isPartial && bytes >= 0 {
		return ">=" + human.Bytes(bytes)
	}
	return sizeOrDash(bytes)
}

func sizeOrDash(bytes int64) string {
	if bytes < 0 {
		return "-"
	}
	return human.Bytes(bytes)
}

func printTopics(t io.Writer, list []DescribedTopic) {
	for i, d := range list {
		x := d.Topic
		if i > 0 {
			fmt.Fprintln(t)
		}
		fmt.Fprintln(t, "TOPIC\tID\tPARTITIONS\tREPLICAS\tSIZE")
		fmt.Fprintf(t, "%s\t%s\t%d\t%d\t%s\n", human.Text(x.Topic), x.ID, len(x.Partitions), x.Replicas, sizeText(d.Bytes, d.IsPartial))
		if text := d.closedText(); text != "" {
			fmt.Fprintf(t, "\n%s.\n", human.Text(text))
		}
		if len(x.Configs) > 0 {
			fmt.Fprintln(t, "\nCONFIG\tVALUE")
		}
		for _, key := range slices.Sorted(maps.Keys(x.Configs)) {
			fmt.Fprintf(t, "%s\t%s\n", human.Text(key), human.Text(x.Configs[key]))
		}
		tiers := ""
		if len(x.Partitions) > 0 && x.Partitions[0].Tiers != nil {
			tiers = "\tLOCAL START\tLOCAL\tREMOTE"
		}
		fmt.Fprintln(t, "\nPARTITION\tLEADER\tREPLICAS\tIN SYNC\tSTART\tEND"+tiers)
		for _, p := range x.Partitions {
			fmt.Fprintf(t, "%d\t%s\t%s\t%s\t%s\t%s%s\n", p.Partition, human.Dash(int64(p.Leader)), replicasText(p), human.Join(p.InSync, ","), human.Dash(p.Start), human.Dash(p.End),
				tiersText(p.Tiers))
		}
		printActivity(t, &d.Activity)
	}
}

// tiersText returns the additional columns of a tiered partition.
func tiersText(t *topic.Tiers) string {
	if t == nil {
		return ""
	}
	return "\t" + human.Dash(t.LocalStart) + "\t" + sizeOrDash(t.LocalBytes) + "\t" + sizeOrDash(t.RemoteBytes)
}

// replicasText returns the replicas of a partition, or their change while it moves.
func replicasText(p topic.Partition) string {
	if len(p.Adding)+len(p.Removing) == 0 {
		return human.Join(p.Replicas, ",")
	}
	return human.Join(moves.Without(p.Replicas, p.Adding), ",") + "->" + human.Join(moves.Without(p.Replicas, p.Removing), ",")
}
