package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/admin/tiered/rebuild"
	"github.com/gregorbroker/gregor/tools/human"
)

func (f *restoreFlags) restoreStore(cmd *cobra.Command, names []string, configs map[string]string) error {
	store, err := tiered.OpenStore(f.store)
	if err != nil {
		return err
	}
	defer store.Close()
	o := f.ofStore
	o.Topics, o.Configs, o.Replicas = names, configs, f.replicas
	o.Execute, o.Deep = f.execute, f.deep
	o.Cluster, o.BeforeChange, o.Notice = &f.Options, f.nameCluster, printLinesTo(cmd.ErrOrStderr())
	list, failure := rebuild.Run(cmd.Context(), store, o)
	if len(list) == 0 {
		return failure
	}
	err = printValues(cmd.OutOrStdout(), f.JSON(), list, printTieredTopics)
	isLeftOut := func(t *rebuild.Topic) bool { return t.Result != rebuild.Possible && t.Result != rebuild.Restored }
	f.printWarnings(cmd.ErrOrStderr(), slices.DeleteFunc(list, isLeftOut))
	return errors.Join(failure, err)
}

func printTieredTopics(w io.Writer, list []*rebuild.Topic) {
	for i, t := range list {
		if i > 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintln(w, "TOPIC\tID\tPARTITIONS\tLAST COPY\tRESULT")
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\n", human.Text(t.Topic), t.ID, len(t.Partitions), t.LastCopy.Format(time.RFC3339), t.Result)
		fmt.Fprintln(w, "\nPARTITION\tSTART\tEND\tSEGMENTS\tSIZE\tUNUSED\tGAPS")
		for _, p := range t.Partitions {
			fmt.Fprintf(w, "%d\t%d\t%d\t%d\t%s\t%d\t%s\n", p.Partition, p.Start, p.End, p.Segments, human.Bytes(p.Bytes), p.Unused, human.OrDash(human.Join(p.Gaps, ",")))
		}
		printHistories(w, t)
	}
}

func printHistories(w io.Writer, t *rebuild.Topic) {
	header := "\nPARTITION\tHISTORY\tOWN OFFSETS\tFIRST COPY\tLAST COPY\tCHOSEN\n"
	for _, p := range t.Partitions {
		for _, h := range p.Histories {
			fmt.Fprintf(w, "%s%d\t%s\t%v\t%s\t%s\t%t\n", header, p.Partition, h.History, admin.OffsetRange{Start: h.Start, End: h.End}, h.FirstCopy.Format(time.RFC3339), h.LastCopy.Format(time.RFC3339), h.Chosen)
			header = ""
		}
	}
}

// printWarnings prints what the store cannot show about the topics that are restored.
func (f *restoreFlags) printWarnings(w io.Writer, list []*rebuild.Topic) {
	if len(list) > 0 && !f.execute {
		defer fmt.Fprintln(w, "Nothing was changed. Add --execute to restore.")
	}
	if list = slices.DeleteFunc(list, func(t *rebuild.Topic) bool { return t.Existed() }); len(list) == 0 {
		return
	}
	var last time.Time
	for _, t := range list {
		if t.LastCopy.After(last) {
			last = t.LastCopy
		}
		for _, p := range t.Partitions {
			if n := len(p.OpenTransactions); n > 0 {
				fmt.Fprintf(w, "%s-%d: the store is missing the end of %s, from offset %d on. These count as aborted.\n",
					human.Text(t.Topic), p.Partition, human.Count(n, "transaction", "transactions"), p.OpenTransactions[0])
			}
		}
	}
	if !f.deep {
		fmt.Fprintln(w, "Only the sizes of the objects were checked. Add --deep to verify every batch.")
	}
	if f.ofStore.Partitions == 0 {
		fmt.Fprintln(w, "The store does not show partitions without a segment. If a topic had more, keys go to other partitions than before: set --partitions.")
	}
	fmt.Fprintf(w, "The old cluster must not use this store any more, because each cluster deletes segments that the other needs. Its last copy was %v ago.\n",
		max(time.Since(last), 0).Round(time.Second))
}
