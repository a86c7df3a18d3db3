package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/term"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/top"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// topInterval is the pause between two screens.
const topInterval = 2 * time.Second

const ownRowsNote = "Note: these are only the clients of your own user. All clients need DESCRIBE on the cluster."

type topOptions struct {
	Options
	query    top.Query
	broker   int32
	once     bool
	internal bool
}

// TopCommand returns gregor top.
func TopCommand() *cobra.Command {
	var o topOptions
	cmd := &cobra.Command{
		Use: "top", Short: "Show live throughput and load per client", Args: command.NoArgs,
		Long: `top shows the rates of the last 10 to 20 seconds, summed over all brokers. At a terminal
it refreshes until Ctrl-C. Otherwise, and with -o json, it prints all rows once.
The columns, by their names for --sort:
  in, out      bytes per second of requests and responses
  requests     requests per second
  time         time in the brokers' handlers, in percent of one thread, like request_percentage
  latency      mean time in the brokers of produce requests, commits and acknowledgements
  errors       responses with an error code, and connections that a quota refuses, per second
  throttled    pauses because of quotas; 100% is one connection that always pauses
  connections  open connections
  connects     new connections per second
  producers    new idempotent or transactional producers per second

Without --internal, --client-id or -o json, it hides the nodes' own clients. It also hides gregor's
commands and console, unless they write, are throttled, fail to authenticate, or reach 100 requests
or 100 kB per second.
For topics it counts only the bytes of records, and a request once for each partition with records.
A name with a * is the sum of several small clients, or of topics that you may not describe.
Counting is always on, and a broker keeps about 1,000 clients and 1,000 topics. Replication, the
controllers' ports and the schema registry are left out.
Without DESCRIBE on the cluster, top shows only the rows of your own user, and without authentication
only those of your address. They leave out what a broker has summed with other users.
top names each broker that does not answer or is Apache Kafka,
and a single output then exits with status 1.`,
		Example: `  gregor top -b broker:9092
  gregor top --by address --user billing --sort connects
  gregor top --by topic,user -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	f := cmd.Flags()
	f.StringSliceVar(&o.query.By, "by", []string{top.User, top.ClientID}, "`columns` to sum by: user, client-id, address or topic, comma separated")
	f.StringVar(&o.query.Sort, "sort", "", "`column` whose largest value comes first (default time, and the bytes for topics)")
	for _, dimension := range top.Dimensions {
		f.String(dimension, "", "count only the "+strings.ReplaceAll(dimension, "-", " ")+" with this `name`, which may end with *")
	}
	f.Int32Var(&o.broker, "broker", 0, "query only the broker with this `id`")
	f.BoolVar(&o.once, "once", false, "print all rows once, also at a terminal")
	f.BoolVar(&o.internal, "internal", false, "include gregor's own tools and the nodes' internal clients, as -o json does")
	o.Register(cmd)
	return cmd
}

func (o *topOptions) run(cmd *cobra.Command) error {
	f := cmd.Flags()
	o.query.HideOwn = !o.internal && !o.JSON()
	o.query.Only = map[string]string{}
	for _, dimension := range top.Dimensions {
		if f.Changed(dimension) {
			o.query.Only[dimension] = f.Lookup(dimension).Value.String()
		}
	}
	if f.Changed("broker") {
		o.query.Broker = &o.broker
	}
	if err := o.query.Check(); err != nil {
		return err
	}
	if err := CheckUserName(cmd.Context(), o.query.Only[top.User], false); err != nil {
		return err
	}
	out, isFile := cmd.OutOrStdout().(*os.File)
	isScreen := isFile && command.IsTerminal(out) && term.IsTerminal(int(out.Fd())) // the first is also true for /dev/null
	if isScreen && !o.once && !o.JSON() {
		return o.Run(func(cl *kgo.Client) error { return o.watch(cmd.Context(), cl, out) })
	}
	return Show(cmd, &o.Options, func(ctx context.Context, cl *kgo.Client) ([]top.Row, error) {
		rows, isOwn, err := top.ReadVisible(ctx, cl, o.query)
		if isOwn {
			fmt.Fprintln(cmd.ErrOrStderr(), ownRowsNote)
		}
		return rows, err
	}, o.printRows)
}

// watch draws the screen until ctx ends. After the first screen it shows errors and goes on, because brokers come back.
func (o *topOptions) watch(ctx context.Context, cl *kgo.Client, terminal *os.File) error {
	const clearScreen, cutLongLines, wrapLongLines = "\x1b[H\x1b[J", "\x1b[?7l", "\x1b[?7h"
	for isFirst := true; ; isFirst = false {
		rows, isOwn, err := top.ReadVisible(ctx, cl, o.query)
		switch {
		case ctx.Err() != nil:
			return nil
		case isFirst && err != nil && !admin.IsPartial(err):
			return err
		}
		var screen strings.Builder
		fmt.Fprintf(&screen, "%s, %s. Ctrl-C quits.\n", time.Now().Format(time.TimeOnly), human.Count(len(rows), "row", "rows"))
		if isOwn {
			fmt.Fprintln(&screen, ownRowsNote)
		}
		if err != nil {
			command.PrintError(&screen, err)
		}
		if _, height, _ := term.GetSize(int(terminal.Fd())); height > 0 {
			free := height - strings.Count(screen.String(), "\n") - 2 // the header and the cursor
			rows = rows[:min(len(rows), max(free, 1))]
		}
		_ = printValues(&screen, false, rows, o.printRows) // a Builder cannot fail
		if _, err := fmt.Fprint(terminal, clearScreen, cutLongLines, screen.String(), wrapLongLines); err != nil {
			return err
		}
		sleep.For(ctx, topInterval)
	}
}

func (o *topOptions) printRows(t io.Writer, rows []top.Row) {
	for _, dimension := range o.query.By {
		fmt.Fprint(t, strings.ToUpper(strings.ReplaceAll(dimension, "-", " ")), "\t")
	}
	for _, c := range o.query.Columns() {
		fmt.Fprint(t, strings.ToUpper(c.Title), "\t")
	}
	fmt.Fprintln(t, "SOFTWARE")
	for _, row := range rows {
		for _, dimension := range o.query.By {
			fmt.Fprint(t, human.OrDash(human.Text(row.Name(dimension))), "\t")
		}
		for _, c := range o.query.Columns() {
			fmt.Fprint(t, c.Text(row), "\t")
		}
		fmt.Fprintln(t, human.OrDash(human.Text(row.SoftwareText())))
	}
}
