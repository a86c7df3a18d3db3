package restore

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/tools/human"
)

func printTopics(w io.Writer, list []*Topic) {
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

func printHistories(w io.Writer, t *Topic) {
	header := "\nPARTITION\tHISTORY\tOWN OFFSETS\tFIRST COPY\tLAST COPY\tCHOSEN\n"
	for _, p := range t.Partitions {
		for _, h := range p.Histories {
			fmt.Fprintf(w, "%s%d\t%s\t%v\t%s\t%s\t%t\n", header, p.Partition, h.History, Range{h.Start, h.End}, h.FirstCopy.Format(time.RFC3339), h.LastCopy.Format(time.RFC3339), h.Chosen)
			header = ""
		}
	}
}

// String returns the first and the last offset.
func (r Range) String() string { return fmt.Sprintf("%d-%d", r.Start, r.End-1) }

// printWarnings prints what the store cannot show about the topics that are restored.
func (f *flags) printWarnings(w io.Writer, list []*Topic) {
	if len(list) > 0 && !f.execute {
		defer fmt.Fprintln(w, "Nothing was changed. Add --execute to restore.")
	}
	if list = slices.DeleteFunc(list, func(t *Topic) bool { return t.exists }); len(list) == 0 {
		return
	}
	var last time.Time
	for _, t := range list {
		if t.LastCopy.After(last) {
			last = t.LastCopy
		}
		for _, p := range t.Partitions {
			if n := len(p.OpenTransactions); n > 0 {
				fmt.Fprintf(w, "%s-%d: the store lacks the end of %s, from offset %d on. These count as aborted.\n",
					human.Text(t.Topic), p.Partition, human.Count(n, "transaction", "transactions"), p.OpenTransactions[0])
			}
		}
	}
	if !f.deep {
		fmt.Fprintln(w, "Only the sizes of the objects were checked. Add --deep to verify every batch.")
	}
	if f.partitions == 0 {
		fmt.Fprintln(w, "The store does not show partitions without a segment. If a topic had more, keys go to other partitions than before: set --partitions.")
	}
	fmt.Fprintf(w, "The old cluster must not use this store any more, because each cluster deletes segments that the other needs. Its last copy was %v ago.\n",
		max(time.Since(last), 0).Round(time.Second))
}
