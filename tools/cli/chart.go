package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/tools/admin/chart"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// ChartCommand returns gregor chart.
func ChartCommand() *cobra.Command {
	return command.Group("chart", "Run the steps of the Helm chart's Jobs; the chart calls these",
		"  gregor chart check-certificate tls.crt kafka.prod.svc.cluster.local",
		newChartBeforeCommand(), newChartAfterCommand(), newChartCertificateCommand())
}

// newChartJobs adds the flags of the connection and of the release to a command.
func newChartJobs(cmd *cobra.Command) (*chart.Jobs, *Options) {
	o := &Options{SkipQuorumCheck: true}
	o.Register(cmd)
	j := &chart.Jobs{Open: o.Open, Report: func(reason string) { fmt.Fprintln(cmd.ErrOrStderr(), "waiting:", human.Text(reason)) }}
	f := cmd.Flags()
	f.StringVar(&j.ClusterID, "cluster-id", "", "`id` that the cluster must have")
	f.Int32SliceVar(&j.Brokers, "brokers", nil, "`ids` of all brokers of the release")
	f.Int32SliceVar(&j.Voters, "voters", nil, "`ids` of all voters of the release")
	f.String("possible-voters", "", "has no effect") // the chart of the last release gives it
	_ = f.MarkHidden("possible-voters")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if j.ClusterID == "" || len(j.Brokers) == 0 || len(j.Voters) == 0 {
			return human.Usage("give --cluster-id, --brokers and --voters")
		}
		return command.NoArgs(cmd, args)
	}
	return j, o
}

func newChartBeforeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "before", Short: "Wait until a change may stop its pods, and print the brokers to drain",
		Example: "  gregor chart before --cluster-id \"$CLUSTER_ID\" --brokers 0,1,2 --voters 0,1,2",
	}
	j, o := newChartJobs(cmd)
	cmd.Flags().BoolVar(&j.RestartsBrokers, "restarts-brokers", false, "the change replaces the pods of the brokers")
	cmd.Flags().BoolVar(&j.RestartsControllers, "restarts-controllers", false, "the change replaces the pods of the separate controllers")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		surplus, err := j.Before(cmd.Context())
		if err != nil {
			return fmt.Errorf("refused: %w", err)
		}
		if o.JSON() {
			return command.JSON(cmd.OutOrStdout(), []map[string][]int32{{"drain": append([]int32{}, surplus...)}})
		}
		_, err = fmt.Fprintln(cmd.OutOrStdout(), human.Join(surplus, " "))
		return err
	}
	return cmd
}

func newChartAfterCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "after", Short: "Remove the drained and stopped nodes, and wait until the new ones have joined",
		Example: "  gregor chart after --cluster-id \"$CLUSTER_ID\" --brokers 0,1,2 --voters 0,1,2",
	}
	j, o := newChartJobs(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		announce := printLinesTo(cmd.OutOrStdout())
		if o.JSON() {
			announce = func(change string) { _ = command.JSON(cmd.OutOrStdout(), []map[string]string{{"change": change}}) }
		}
		return j.After(cmd.Context(), command.DryRun(cmd), announce)
	}
	return command.Acts(cmd)
}

func newChartCertificateCommand() *cobra.Command {
	return &cobra.Command{
		Use: "check-certificate FILE HOST...", Short: "Check that a PEM certificate is valid for host names",
		Args:    command.Named("name the file and the hosts: gregor chart check-certificate tls.crt HOST"),
		Example: "  gregor chart check-certificate tls.crt kafka.prod.svc.cluster.local",
		RunE: func(_ *cobra.Command, args []string) error {
			chain, err := textfile.ReadFile(args[0])
			if err != nil {
				return err
			}
			if err := chart.CheckCertificate(string(chain), args[1:]); err != nil {
				return fmt.Errorf("%s: %w", human.Text(args[0]), err)
			}
			return nil
		},
	}
}
