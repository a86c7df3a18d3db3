package cli

import (
	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/admin/lag"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// ShareCommand returns gregor share.
func ShareCommand() *cobra.Command {
	var o Options
	cmd := command.Group("share", "Manage queues (share groups), their jobs and dead letters",
		`  gregor share create senders mails -b broker:9092
  gregor share list -b broker:9092
  gregor share describe mails -b broker:9092`,
		&cobra.Command{
			Use: "list", Short: "List share groups with their lag", Args: command.NoArgs,
			Example: "  gregor share list -b broker:9092 -o json",
			RunE:    func(cmd *cobra.Command, _ []string) error { return Show(cmd, &o, share.List, printShareGroups) },
		},
		&cobra.Command{
			Use: "describe GROUP...", Short: "Show the partitions, locks and members of share groups",
			Long: `Shows each partition with these columns:
  START         offset before which all records are finished
  LAG           records that the group has not finished
  AVAILABLE     those of them that a member can get now, or after a pause
  ACQUIRED      those of them that a member has locked; if the number stays at
                share.partition.max.record.locks, the members are too slow or hang
  CLAIMED       those of them that an open transaction has accepted
  DELAYED       those of them that wait for the delay before a retry
  BLOCKED       those of them that wait for an earlier record with the same key
  ACKNOWLEDGED  accepted records after an unfinished one
  ARCHIVED      records after an unfinished one that members rejected or failed on
  OLDEST LOCK   time since the oldest lock was given or renewed
  REDELIVERIES  records delivered again since the partition has its leader, because
                members crashed, were too slow, or released them
  SCHEDULED     records that are not due; the lag does not count them

A dash means that no member reads the partition now, or that its leader is Apache Kafka.
GIVEN UP counts, by cause, the jobs that were discarded since their partition's last leader election.

LAG includes jobs that wait for their dead letter. It leaves out deleted and compacted records, markers,
and aborted records that the group does not read. LAG is too high where the leader counts offsets:
in a large backlog that it has not yet examined, after the start of an open transaction with
read_committed, where compaction has removed counted records or parts of a begun batch, in segments
that are only in tiered storage, and in partitions that Apache Kafka leads.

` + estimateHelp,
			Example: `  gregor share describe mails -b broker:9092
  gregor share describe mails -b broker:9092 -o json | jq .lag`,
			Args: command.Named("name a share group: gregor share describe GROUP ('gregor share list' shows them)"),
			RunE: func(cmd *cobra.Command, args []string) error {
				return Show(cmd, &o, forEachName(args, lag.DescribeQueue), printShareReports)
			},
		},
		newShareCreateCommand(&o), newShareResetCommand(&o), newShareRemoveTopicCommand(&o), newShareDeleteCommand(&o),
		newShareRedriveCommand(&o), newShareJobsCommand(&o), newShareSkipCommand(&o), newShareRetryCommand(&o),
		newSharePauseCommand(&o), newShareResumeCommand(&o))
	cmd.Aliases = []string{"queue"}
	o.Register(cmd)
	return cmd
}
