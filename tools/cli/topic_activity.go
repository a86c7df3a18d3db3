package cli

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/activity"
	"github.com/gregorbroker/gregor/tools/human"
)

func printActivity(t io.Writer, a *activity.Activity) {
	if len(a.Groups) > 0 {
		fmt.Fprintln(t, "\nGROUP\tTYPE\tMEMBERS\tLAG")
	}
	for _, g := range a.Groups {
		fmt.Fprintf(t, "%s\t%s\t%d\t%s\n", human.Text(g.Group), human.OrDash(human.Text(g.Type)), g.Members, human.Dash(g.Lag))
	}
	if len(a.Clients) > 0 {
		fmt.Fprintln(t, "\nUSER\tCLIENT ID\tLAST WRITE\tLAST READ")
	}
	for _, c := range a.Clients {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", human.OrDash(human.Text(c.User)), human.OrDash(human.Text(c.ClientID)),
			ago(a, c.LastWrite), ago(a, c.LastRead))
	}
	fmt.Fprintln(t)
	for _, line := range a.Roles {
		fmt.Fprintln(t, line)
	}
	if observed := activity.Rounded(time.Duration(a.ObservedSeconds) * time.Second); a.Incomplete() == nil && len(a.Clients) == 0 {
		fmt.Fprintf(t, "No client has used the topic in the %s that the brokers have observed.\n", observed)
	} else if a.Incomplete() == nil {
		fmt.Fprintf(t, "The brokers have observed all clients for %s.\n", observed)
	}
	if a.HiddenClients > 0 {
		fmt.Fprintf(t, "\"other\" includes at least %s of other users, whose names need DESCRIBE on the cluster.\n",
			human.Count(a.HiddenClients, "client", "clients"))
		fmt.Fprintln(t, activity.HiddenGroups)
	}
	for _, line := range a.Unknown {
		fmt.Fprintln(t, human.Text(line))
	}
}

func ago(a *activity.Activity, at *time.Time) string {
	if at == nil {
		return "-"
	}
	return activity.Rounded(a.Age(at)) + " ago"
}

// showUnused runs gregor topic list --unused.
func showUnused(cmd *cobra.Command, o *Options, text string) error {
	period, err := human.ParseDuration(text)
	if err != nil || period <= 0 {
		return human.Usage("--unused %q: write a positive duration, such as 30d or 12h", text)
	}
	var unjudged []activity.Unjudged
	err = Show(cmd, o, func(ctx context.Context, cl *kgo.Client) (list []activity.Unused, err error) {
		list, unjudged, err = activity.ListUnused(ctx, cl, period)
		return list, err
	}, printUnused)
	for _, u := range unjudged {
		note := fmt.Sprintf("Cannot judge %s (%s): %s.", human.Count(len(u.Topics), "topic", "topics"), human.Some(u.Topics), u.Reason)
		if u.Observed >= time.Second {
			note += " --unused " + activity.Rounded(u.Observed) + " can."
		}
		printNotes(cmd, note)
	}
	return err
}

func printUnused(t io.Writer, list []activity.Unused) {
	fmt.Fprintln(t, "TOPIC\tPARTITIONS\tSIZE\tUNUSED FOR\tGROUPS")
	for _, u := range list {
		observed := time.Duration(u.ObservedSeconds) * time.Second
		quiet := ">=" + activity.Rounded(observed)
		if u.Quiet() < observed {
			quiet = activity.Rounded(u.Quiet())
		}
		var groups []string
		for _, g := range u.Groups {
			groups = append(groups, human.Text(g.Group))
		}
		fmt.Fprintf(t, "%s\t%d\t%s\t%s\t%s\n", human.Text(u.Topic.Topic), len(u.Partitions), sizeText(u.Bytes, u.IsPartial), quiet,
			human.OrDash(human.Some(groups)))
	}
}
