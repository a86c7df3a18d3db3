package txn

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/cmd/gregor/command"
)

// printTransactions writes the table of transactions.
func printTransactions(t io.Writer, list []Transaction) {
	fmt.Fprintln(t, "TRANSACTIONAL ID\tSTATE\tOPEN FOR\tTIMEOUT\tPRODUCER\tEPOCH\tCOORDINATOR\tHOLDS BACK")
	for i := range list {
		x := &list[i]
		age, timeout := "-", "-"
		if x.IsOpen() {
			age = time.Since(time.UnixMilli(x.StartedMs)).Round(time.Millisecond).String()
		}
		if x.TimeoutMs >= 0 {
			timeout = (time.Duration(x.TimeoutMs) * time.Millisecond).String()
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%d\t%s\t%s\n", command.OrDash(command.Text(x.ID)), command.Text(x.State), age, timeout, x.ProducerID, x.Epoch,
			command.Dash(int64(x.Coordinator)), command.OrDash(x.held()))
	}
}

// held returns the partitions in which the transaction blocks consumers, with the number of blocked
// offsets.
func (t *Transaction) held() string {
	var out []string
	for _, p := range t.Partitions {
		out = append(out, fmt.Sprintf("%s-%d:%s", command.Text(p.Topic), p.Partition, command.Dash(p.Held)))
	}
	return strings.Join(out, ",")
}
