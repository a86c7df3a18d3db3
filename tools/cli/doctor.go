package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/doctor"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// DoctorCommand returns gregor doctor.
func DoctorCommand() *cobra.Command {
	var o Options
	var timeout time.Duration
	var accepted []string
	cmd := &cobra.Command{
		Use: "doctor", Short: "Check cluster health, and suggest a fix for each problem", Args: command.NoArgs,
		Long: `doctor connects as a client would, visits every address that the brokers advertise,
and looks at controllers, brokers and partitions. It prints one line for each
problem, with its fix, and exits with status 1 if there is one. The effects of a
broker or a rack that is down are indented below it. If the brokers have racks, doctor
says whether the cluster survives the loss of any one.
Run it where the clients run, because they may see other names and networks.

It finds wrong addresses, ports, passwords and certificates; certificates that expire soon;
controllers, brokers and replicas that are missing; full and failed disks; moves that cannot
end and forgotten throttles; transactions and dead letters that wait; streams groups that are not
ready, or have much state and no standbys; remote storage that fails; a schema registry that
fails or can lose schemas; mirrors that have stopped or are behind; nodes that refuse each other,
or whose settings differ; background work that has stalled; topics with too few replicas;
consumer groups that make no progress, or lose records to retention; clients that the nodes refuse;
applications that create producers, connect, commit, join or fail to log in all the time.
The brokers ask the controllers, so doctor needs no connection to a controller.
If no broker responds, give it a controller's address to see the state of the quorum.
Without permissions on the cluster, it checks the topics, groups and clients of your own user.
Notes, and the checks that it could not do, go to the standard error.
docs/reference/doctor.md lists all states.`,
		Example: `  gregor doctor -b broker:9092
  gregor doctor -b broker:9093 --command-config client.properties -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error { return runDoctor(cmd, &o, timeout, accepted) },
	}
	o.Register(cmd)
	o.RegisterRegistry()
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Minute, "longest `time` for the checks; doctor then prints what it has found, and fails")
	cmd.Flags().StringArrayVar(&accepted, "accept", nil, "report a known `finding` as a note: STATE, STATE:TOPIC or STATE:WHERE; can be repeated")
	return cmd
}

func runDoctor(cmd *cobra.Command, o *Options, timeout time.Duration, accepted []string) error {
	if _, err := command.WantsJSON(o.Output); err != nil {
		return err
	}
	if timeout <= 0 {
		return human.Usage("--timeout must be more than 0, such as 1m")
	}
	c, err := o.Connection()
	if err != nil {
		return err
	}
	r := examineWithin(cmd.Context(), c, timeout)
	if cmd.Context().Err() != nil {
		return context.Cause(cmd.Context()) // the findings would blame the cluster
	}
	r.Accept(accepted)
	for _, note := range r.Notes {
		fmt.Fprintln(cmd.ErrOrStderr(), "Note:", note)
	}
	if len(r.Forbidden) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "Not checked, because the client has no permission: %s.\n", strings.Join(slices.Compact(slices.Sorted(slices.Values(r.Forbidden))), ", "))
	}
	for _, skipped := range r.Skipped {
		fmt.Fprintf(cmd.ErrOrStderr(), "Not checked: %s.\n", skipped)
	}
	if o.JSON() {
		err = command.JSON(cmd.OutOrStdout(), r.Findings)
	} else {
		_, err = fmt.Fprint(cmd.OutOrStdout(), r.String())
	}
	if len(r.Findings)+len(r.Failed) == 0 && !o.JSON() {
		fmt.Fprintln(cmd.OutOrStdout(), doctorSummary(r))
	}
	if r.Survival != "" && !o.JSON() {
		fmt.Fprintln(cmd.OutOrStdout(), r.Survival)
	}
	switch {
	case err != nil:
		return err
	case len(r.Findings) > 0:
		return errors.Join(append(distinctFirstLines(r.Failed), errors.New("something is wrong; the lines above say how to fix it"))...)
	case len(r.Failed) > 0:
		return errors.Join(distinctFirstLines(r.Failed)...)
	}
	return nil
}

func examineWithin(ctx context.Context, c dial.Connection, timeout time.Duration) *doctor.Report {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("the time limit of %v has passed; raise --timeout", timeout))
	defer cancel()
	// A broker that hangs must leave time for the checks, but a distant one needs some seconds for TLS and the login.
	const leastDialTime = 3 * time.Second
	d := new(*c.Dialer)
	d.Timeout = min(d.Timeout, max(timeout/4, leastDialTime))
	bar := command.NewProgress(os.Stderr, "checking")
	defer bar.End()
	r := doctor.Examine(ctx, d, c.Brokers, func(steps int) {
		bar.SetTotal(int64(steps))
		bar.Add(1)
	})
	if ctx.Err() == nil {
		r.NamedRegistry(ctx, c)
	}
	return r
}

func doctorSummary(r *doctor.Report) string {
	if r.Accepted > 0 {
		return fmt.Sprintf("No problem found apart from %s.", human.Count(r.Accepted, "accepted finding", "accepted findings"))
	}
	brokers, partitions := fmt.Sprintf("all %d brokers of cluster %s answer", r.Brokers, human.Text(r.Cluster)), fmt.Sprintf("all %d partitions are in sync", r.Partitions)
	if r.Brokers == 1 {
		brokers = fmt.Sprintf("the broker of cluster %s answers", human.Text(r.Cluster))
	}
	switch r.Partitions {
	case 0:
		partitions = "there are no partitions"
	case 1:
		partitions = "the only partition is in sync"
	}
	if r.MayLackTopics() {
		partitions = fmt.Sprintf("only the topics visible to this user were checked (%s)", human.Count(r.Partitions, "partition", "partitions"))
	}
	if r.HasWarning {
		return fmt.Sprintf("The cluster works, but read the notes: %s, and %s.", brokers, partitions)
	}
	if !r.IsComplete() {
		return fmt.Sprintf("No problem found in what was checked: %s, and %s.", brokers, partitions)
	}
	return fmt.Sprintf("Nothing is wrong: %s, and %s.", brokers, partitions)
}

// distinctFirstLines returns the first line of each different error. A broker that is down causes one for each partition.
func distinctFirstLines(errs []error) (out []error) {
	seen := map[string]bool{}
	for _, err := range errs {
		line, rest, more := strings.Cut(err.Error(), "\n")
		if more {
			line += fmt.Sprintf(" (and %d more)", strings.Count(rest, "\n")+1)
		}
		if !seen[line] {
			seen[line], out = true, append(out, errors.New(line))
		}
	}
	return out
}
