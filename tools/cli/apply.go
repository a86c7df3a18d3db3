package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/apply"
	"github.com/gregorbroker/gregor/tools/apply/plan"
	"github.com/gregorbroker/gregor/tools/apply/spec"
	"github.com/gregorbroker/gregor/tools/cli/child"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// driftStatus lets a script tell a difference from a failure.
const driftStatus = 3

// parseMemoryBytes keeps the garbage collector from doubling the memory of the largest files.
const parseMemoryBytes = 700 << 20

const applyHelp = `Compares the cluster with YAML files of topics, queues, users, ACLs and quotas, and prints the plan.
With --execute it makes the changes. It never deletes a topic or a queue. docs/guide/apply.md describes the file.

A directory stands for its *.yaml and *.yml files, also in subdirectories, except for hidden ones. A file has at most
16 MiB and 1.5 million values, counted by its commas, colons, brackets and list dashes. With its aliases expanded,
it has at most 64 MiB and 50 levels. Top-level keys with x- may hold anchors.

--scope is compared with the name of a user, the resource of an ACL, the user (or else the client id or address)
of a quota, and the declared topic or queue of a setting. Only '*' includes default quotas, and ACLs on the
cluster or on *. Pruning keeps these, with a warning:
  the user, the ALLOW entries and the quotas of the caller, of node and admin, and of principals with CLUSTER_ACTION
  those of all principals with ALTER on the cluster, if the caller does not log in with a password
  users that no ACL names, if the nodes may use SCRAM, because brokers do not reveal their super users
It also keeps the settings of a reassignment or a mirror, and errors.deadletterqueue.group.enable.

Those principals keep their rights to administer the cluster, and the caller keeps DESCRIBE and DESCRIBE_CONFIGS
on the topics and queues of the files. A new DENY of such a right is an error, for any host. An ALLOW that is
needed for one is not pruned. The caller counts as a super user if it is node, or has more rights on the cluster
than the ACLs grant. Rights that come from allow.everyone.if.no.acl.found are not protected.

A user with mechanisms loses its other credential, also without --prune. The credential is kept, with a warning,
if no listener offers a declared mechanism, if the nodes may use it, or if it belongs to one of the principals
above. Only the caller can remove its own, by logging in with a declared mechanism.

Passwords are compared with the stored keys if the caller has ALTER and CLUSTER_ACTION on a cluster of gregor.
Otherwise the command logs in as each user, so a changed password causes failed logins in the broker's log.
If the listener has no SCRAM either, each run sets the passwords again, and --check reports a difference.`

type applyFlags struct {
	cluster      Options
	prune, scope []string
	check        bool
	keepsLayout  bool

	protectsRecords bool
	confirmed       []string
	reordered       []string
}

// ApplyCommand returns gregor apply.
func ApplyCommand() *cobra.Command {
	var f applyFlags
	cmd := &cobra.Command{
		Use: "apply FILE|DIR...", Short: "Apply a file of topics, queues, users, ACLs and quotas", Long: applyHelp,
		Args: command.Named("name the file: gregor apply cluster.yaml"),
		Example: `  gregor apply cluster.yaml -b broker:9092
  gregor apply cluster.yaml --execute
  gregor apply teams/shop --prune acls,settings --scope shop. --execute`,
		RunE: f.run,
	}
	f.cluster.Register(cmd)
	command.Previews(cmd, "make the changes")
	cmd.Flags().BoolVar(&f.check, "check", false, "exit with 3 if the cluster differs from the files")
	cmd.Flags().BoolVar(&f.keepsLayout, "keep-layout", false, "only warn of a topic that has more partitions or another replication factor")
	cmd.Flags().BoolVar(&f.protectsRecords, "protect-records", true,
		"change nothing if a change can delete records or break the order of a queue, unless it is confirmed")
	cmd.Flags().StringSliceVar(&f.confirmed, "confirm-deletion", nil, "`names` of the topics and queues whose changes may delete records, comma separated")
	cmd.Flags().StringSliceVar(&f.reordered, "confirm-reordering", nil, confirmReorderingHelp)
	cmd.Flags().StringSliceVar(&f.prune, "prune", nil, "`kinds` to remove unless they are declared: users, acls, quotas or settings, comma separated")
	cmd.Flags().StringSliceVar(&f.scope, "scope", nil, "`prefixes` of the names that --prune may remove, comma separated, or '*' for all")
	return cmd
}

func (f *applyFlags) validate(cmd *cobra.Command) error {
	for _, list := range [][]string{f.prune, f.scope, f.confirmed} {
		for i := range list {
			list[i] = strings.TrimSpace(list[i])
		}
	}
	for _, kind := range f.prune {
		if !slices.Contains([]string{plan.Users, plan.ACLs, plan.Quotas, plan.Settings}, kind) {
			return human.Usage("--prune %q: write users, acls, quotas or settings", kind)
		}
	}
	for _, prefix := range f.scope {
		isPattern := prefix != plan.Everything && strings.Contains(prefix, "*")
		if prefix == "" || isPattern {
			return human.Usage("--scope %q: write a prefix without *, or only '*' for all names", prefix)
		}
	}
	if (len(f.prune) > 0) != (len(f.scope) > 0) {
		return human.Usage("give --prune and --scope together, such as --prune acls --scope shop. or --scope '*'")
	}
	if f.check && !command.DryRun(cmd) {
		return human.Usage("give either --check or --execute")
	}
	return nil
}

func (f *applyFlags) run(cmd *cobra.Command, paths []string) error {
	if err := f.validate(cmd); err != nil {
		return err
	}
	limit := debug.SetMemoryLimit(-1)
	debug.SetMemoryLimit(min(limit, parseMemoryBytes))
	file, err := apply.Load(paths)
	debug.SetMemoryLimit(limit)
	if err != nil {
		return err
	}
	if f.check && len(file.Empty) > 0 { // a failed export must not look like a cluster without drift
		return fmt.Errorf("%s:1: the file is empty, so nothing is checked: restore its entries, or leave it out", human.Text(file.Empty[0]))
	}
	if err := apply.LoadPasswords(file); err != nil {
		return err
	}
	mechanism, _ := f.cluster.Property("sasl.mechanism") // Open reports the error
	r := &apply.Run{DryRun: command.DryRun(cmd), Options: plan.Options{
		Prune: f.prune, Scope: f.scope, Caller: f.caller(), CallerMechanism: strings.ToUpper(mechanism), KeepsLayout: f.keepsLayout,
	}}
	if r.Dialer, err = f.cluster.Dialer(); err != nil {
		return err
	}
	if r.Client, err = f.cluster.Open(); err != nil {
		return err
	}
	defer r.Client.Close()
	p, err := r.Plan(cmd.Context(), file)
	if err != nil && r.DryRun {
		return errors.New(WithFixes(cmd.Context(), "export", err)) // a plan needs only the rights to read
	}
	if err != nil {
		return err // without the brokers' addresses, because editors expect FILE:LINE first
	}
	if err := f.printPlan(cmd, p); err != nil {
		return err
	}
	return f.finish(cmd, r, p)
}

// caller returns "" for a delegation token, whose user name is not its principal.
func (f *applyFlags) caller() string {
	module, _ := f.cluster.Property("sasl.jaas.config") // Open reports the error
	if strings.Contains(module, "tokenauth") {
		return ""
	}
	return f.cluster.UserName()
}

func (f *applyFlags) printPlan(cmd *cobra.Command, p *plan.Plan) error {
	command.Warn(cmd, slices.Compact(slices.Clone(p.Warnings))...)
	if f.cluster.JSON() {
		return command.JSON(cmd.OutOrStdout(), p.Changes)
	}
	out := bufio.NewWriter(cmd.OutOrStdout())
	for _, c := range p.Changes {
		fmt.Fprintln(out, c)
	}
	err := out.Flush()
	printConsequences(cmd, p.Consequences())
	return err
}

func (f *applyFlags) finish(cmd *cobra.Command, r *apply.Run, p *plan.Plan) error {
	count := human.Count(len(p.Changes), "change", "changes")
	if slices.ContainsFunc(p.Changes, func(c plan.Change) bool { return c.DeletesRecords }) {
		count += " (the marked ones can delete records)"
	}
	switch {
	case f.check && p.Postponed != nil:
		return child.StatusError{Status: driftStatus, Err: p.Postponed}
	case len(p.Changes) == 0 && p.Postponed != nil: // "No changes" would be wrong
	case f.check && len(p.UnevenTopics) > 0:
		err := fmt.Errorf("the cluster differs by %s, and in the replicas of %s", count, human.Some(p.UnevenTopics))
		return child.StatusError{Status: driftStatus, Err: err}
	case len(p.Changes) == 0:
		printNotes(cmd, "No changes.")
	case f.check:
		return child.StatusError{Status: driftStatus, Err: fmt.Errorf("the cluster differs by %s", count)}
	case r.DryRun:
		printNotes(cmd, "Planned "+count+". Nothing was changed: add --execute.")
	default:
		if err := f.checkConfirmations(p); err != nil {
			return err
		}
		if err := f.cluster.NameCluster(cmd.Context(), cmd, r.Client); err != nil {
			return f.cluster.Error(err)
		}
		printed := len(p.Warnings)
		err := r.Execute(cmd.Context(), p)
		command.Warn(cmd, p.Warnings[printed:]...)
		if err != nil {
			return err
		}
		printNotes(cmd, "Applied "+count+".")
	}
	return p.Postponed
}

func (f *applyFlags) checkConfirmations(p *plan.Plan) (err error) {
	if !f.protectsRecords {
		return nil
	}
	isConfirmed := func(name string) bool { return slices.Contains(f.confirmed, name) }
	if names := slices.DeleteFunc(p.DeletingNames(), isConfirmed); len(names) > 0 {
		err = fmt.Errorf("nothing was changed, because the marked changes can delete records: "+
			"correct the file, or add --confirm-deletion %s", human.Text(strings.Join(names, ",")))
	}
	return errors.Join(err, checkReorderings(p.Consequences(), f.reordered))
}

// ExportCommand returns gregor export.
func ExportCommand() *cobra.Command {
	var o Options
	cmd := &cobra.Command{
		Use: "export", Short: "Print the cluster as a file for gregor apply", Args: command.NoArgs,
		Long: `Prints the topics, queues, users, ACLs and quotas as YAML, without passwords and internal topics.
The section topicDefaults has the brokers' values of the settings that decide what a topic keeps and accepts.

Brokers hide the topics and queues that the user may not describe. After an error, nothing is printed.`,
		Example: "  gregor export -b broker:9092 > cluster.yaml",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.Run(func(cl *kgo.Client) error {
				file, err := apply.Export(cmd.Context(), cl)
				if err != nil {
					return err
				}
				if o.JSON() {
					return command.JSON(cmd.OutOrStdout(), []*spec.File{file})
				}
				text, err := file.Format()
				if err == nil {
					_, err = io.WriteString(cmd.OutOrStdout(), text)
				}
				return err
			})
		},
	}
	o.Register(cmd)
	return cmd
}
