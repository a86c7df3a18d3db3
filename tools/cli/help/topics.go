// Package help has what the program says about itself: the topics of gregor help, and gregor version.
package help

import (
	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/scripts"
)

// Topics returns the texts of `gregor help TOPIC` that belong to no single command.
func Topics() []*cobra.Command {
	return []*cobra.Command{changesTopic(), inputTopic(), profilesTopic(), exitCodesTopic(), scriptsTopic()}
}

func changesTopic() *cobra.Command {
	return &cobra.Command{
		Use:   "changes",
		Short: "Dry runs and questions",
		Long: `Every command that changes something takes --dry-run and --execute.
  --dry-run  shows what would change, and what that deletes, skips or repeats now;
             with -o json, the field consequences has the same
  --execute  makes the change, and asks no question
Without either, these commands only print their plan: apply, backup, backup prune,
restore, cluster balance, drain and elect-leaders, group reset, mirror promote and
demote, quorum recover, topic empty, rename, set-replicas and undelete.

The others make the change, but what deletes or skips records for good needs a yes
or --execute. In a script these change nothing without it, and exit with status 1:
  group delete, share delete, share reset, txn abort
  cluster unregister --force, schema delete --permanent
  topic delete, unless the topic can be undeleted for five minutes
  share skip, unless the queue has a dead-letter topic
  config set and unset, if the brokers can then delete records that they keep today
  share create, config set and unset, if a queue can then drop its unfinished jobs
At a terminal they print the consequences and ask. After the yes they refuse if the
consequences have become worse; producers may add a tenth to the records that are lost.
Any other deletion of a topic, schema or user asks too, but only at a terminal.
Without a yes within a minute, nothing is changed. A password prompt has the same limit.

Except for the jobs of a queue, counts include transaction markers and compacted records.
A command does not ask under xargs or timeout, or if its standard error is redirected.
A script that gives it a terminal (docker exec -t, ssh -t), or runs in a console of
Windows, needs --execute for each question. Kafka's scripts never ask.`,
		Example: "  gregor topic delete orders --dry-run\n  gregor topic delete orders --execute",
	}
}

func inputTopic() *cobra.Command {
	return &cobra.Command{
		Use:   "input",
		Short: "Numbers and limits",
		Long: `Numbers are decimal, also with leading zeros. Flags, 'config set' and --config take units:
  times  500ms, 30s, 15min, 2h, 7d, "3 h 20 min"
  sizes  800, 50MB, "1.5 GiB"; K is 1000, and Ki is 1024
A setting also takes "no limit", as the console shows it.
A command stops reading an input at its limit, also from a pipe:
  a password                               4 KiB
  properties, JAAS files, krb5.conf        1 MiB
  the console's certificate and key        1 MiB
  JSON and CSV files of Kafka's scripts    64 MiB
  a line of an audit log                   64 MiB
  a line of produce                        the largest record, but at least 8 MiB
  a line of produce --input json           six times that record; at most 128 MiB more
The largest record is the topic's max.message.bytes. With compression, or if the user
may not see that value, it is the client's max.request.size (100 MiB by default).`,
		Example: "  gregor config set topic orders retention.ms=7d retention.bytes=1.5GiB",
	}
}

func profilesTopic() *cobra.Command {
	return &cobra.Command{
		Use:   "profiles",
		Short: "Cluster profiles",
		Long: `A profile is a file of client properties, gregor/NAME.properties in your configuration
directory: ~/.config on Linux, ~/Library/Application Support on macOS, %AppData% on Windows.
List, create and edit profiles as files. --profile or GREGOR_PROFILE selects one.`,
		Example: "  ls ~/.config/gregor\n  gregor topic list --profile prod",
	}
}

func exitCodesTopic() *cobra.Command {
	return &cobra.Command{
		Use:   "exit-codes",
		Short: "Exit codes",
		Long: `All commands exit with one of these codes. The reason for 1 and 2 is on stderr.
  0  success; a node has stopped cleanly
  1  failure; a node cannot start or continue, or got a second signal;
     check, dump, doctor or audit has found a problem
  2  invalid command line; check could not be completed
  3  apply --check has found a difference
Kafka's scripts exit with 1 for an invalid command line too, as in Kafka.`,
		Example: "  gregor doctor -b broker:9092 || echo 'the cluster has a problem'",
	}
}

func scriptsTopic() *cobra.Command {
	return &cobra.Command{
		Use:   "scripts",
		Short: "Kafka's scripts",
		Long: `Called by the name of one of these scripts, with or without .sh, gregor takes
the options of Apache Kafka's script and prints the same. It needs no JVM.
` + scripts.List() + `--help lists the options of a script; its wording differs from Kafka's. The only Java
deserializers that are supported are those for strings and numbers.
After an error of a partition, group or broker, a script prints it and does the
rest. The exit code is that of Kafka's script, which is often 0 after an error:
kafka-consumer-groups.sh, for example, exits with 0 for a missing group. Use
gregor's own commands if a program must notice each error. On a terminal a script
escapes control characters in names.`,
		Example: `  ln -s "$(which gregor)" /usr/local/bin/kafka-topics.sh
  kafka-topics.sh --bootstrap-server broker:9092 --list`,
	}
}
