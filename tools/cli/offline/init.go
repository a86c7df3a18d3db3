package offline

import (
	"fmt"
	"io"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/setup"
)

// InitCommand returns gregor init.
func InitCommand() *cobra.Command {
	var r setup.Request
	cmd := &cobra.Command{
		Use:   "init FOLDER",
		Short: "Write the files of a secured cluster; add nodes and clients, and renew certificates",
		Long: `Writes one folder for each node, and one for the administrator. Copy each node's folder to its
machine, and run 'gregor server' with the server.properties in it. The cluster has three replicas
with two in sync, TLS, logins, ACLs, an audit log, metrics and the console.

Name each node as clients and other nodes reach it. HOST uses the ports 9092 (clients), 9093
(controllers), 9094 (brokers), 9404 (metrics) and 9080 (console). HOST:PORT uses PORT and the next
four ports instead, so that one machine can run several nodes.

Run it again with the same FOLDER to add nodes or clients, or to renew the certificates. It keeps
every line that you have edited, and connects to no machine.`,
		Example: `  gregor init prod --controllers c1,c2,c3 --brokers b1,b2,b3
  gregor init small --nodes a,b,c --racks a=zone-1,b=zone-2,c=zone-3 --data /mnt/disk/gregor
  gregor init trial --nodes localhost:19092,localhost:19102,localhost:19112
  gregor init prod --brokers b4
  gregor init prod --client billing
  gregor init prod --renew --ca-key /media/safe/ca.key`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return human.Usage("name one folder, and separate hosts only by commas: gregor init prod --nodes a,b,c")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Folder = args[0]
			r.Now = time.Now()
			return runInit(cmd, r)
		},
	}
	fl := cmd.Flags()
	fl.StringSliceVar(&r.Controllers, "controllers", nil, "`hosts` that are only controllers, comma separated")
	fl.StringSliceVar(&r.Brokers, "brokers", nil, "`hosts` that are only brokers")
	fl.StringSliceVar(&r.Combined, "nodes", nil, "`hosts` that are broker and controller")
	fl.StringToStringVar(&r.Racks, "racks", nil, "`host=rack` for each broker and controller, comma separated")
	fl.StringSliceVar(&r.DataDirs, "data", nil, "`folders` for the data of the new nodes, one per disk (default: data in the node's folder)")
	fl.BoolVar(&r.Insecure, "insecure", false, "leave out TLS, logins and ACLs: everyone who reaches the ports may do anything")
	fl.StringVar(&r.Certificates, "certificates", "", "`folder` with your own ca.pem, and HOST.crt and HOST.key for each node (default: a new authority)")
	fl.StringVar(&r.AuthorityKey, "ca-key", "", "`file` with the authority's key, which signs new certificates (default: ca.key in FOLDER)")
	fl.BoolVar(&r.Renew, "renew", false, "replace the certificates of all nodes")
	fl.StringSliceVar(&r.Clients, "client", nil, "write the files for the application with this user `name`, for Java and librdkafka")
	return command.Acts(cmd)
}

func runInit(cmd *cobra.Command, r setup.Request) error {
	for _, dir := range r.DataDirs {
		if !path.IsAbs(dir) && !filepath.IsAbs(dir) {
			return human.Usage("--data %q: write the whole path on the node's machine, such as /mnt/disk/gregor", dir)
		}
	}
	plan, err := setup.NewPlan(r)
	if err != nil {
		return err
	}
	dryRun := command.DryRun(cmd)
	if !dryRun {
		if err := plan.Write(); err != nil {
			return err
		}
	}
	report := initReport{cmd.OutOrStdout(), r, plan}
	err = report.printChanges(dryRun)
	if !dryRun {
		report.printStepsForNodes()
		report.printStepsForClients()
		report.printSecrets()
	}
	command.Warn(cmd, plan.Warnings...)
	return err
}

// initReport prints what gregor init has written, and what the operator does next.
type initReport struct {
	out     io.Writer
	request setup.Request
	*setup.Plan
}

var plainWord = lazyregexp.New(`^[\w@./:-]+$`)

// path returns a path below the cluster's folder, as a word for a shell.
func (r initReport) path(names ...string) string {
	whole := filepath.ToSlash(filepath.Join(r.request.Folder, path.Join(names...)))
	if plainWord.MatchString(whole) {
		return whole
	}
	if runtime.GOOS == "windows" { // cmd.exe knows only double quotes, which no path contains there
		return `"` + human.Text(whole) + `"`
	}
	return "'" + strings.ReplaceAll(human.Text(whole), "'", `'\''`) + "'"
}

func (r initReport) asAdmin() string {
	return "--command-config " + r.path(setup.AdminFolder, setup.JavaFile)
}

func (r initReport) say(format string, args ...any) { fmt.Fprintf(r.out, format+"\n", args...) }

func (r initReport) printChanges(dryRun bool) error {
	if len(r.Changes) == 0 {
		r.say("%s has all these files already.", r.path())
		return nil
	}
	var rows []string
	files := map[string][]string{} // by row
	for _, c := range r.Changes {
		result := "created"
		if c.Replaces {
			result = "updated"
		}
		row := r.path(path.Dir(c.Name)) + "\t" + r.owner(path.Dir(c.Name)) + "\t" + human.Result(dryRun, result)
		if files[row] == nil {
			rows = append(rows, row)
		}
		files[row] = append(files[row], path.Base(c.Name))
	}
	return command.Table(r.out, func(w io.Writer) {
		fmt.Fprintln(w, "FOLDER\tFOR\tRESULT\tFILES")
		for _, row := range rows {
			fmt.Fprintln(w, row+"\t"+strings.Join(files[row], " "))
		}
	})
}

func (r initReport) owner(folder string) string {
	for _, n := range r.Cluster.Nodes {
		if n.Folder() == folder {
			return fmt.Sprintf("%s %d", n.Roles, n.ID)
		}
	}
	if folder == "." {
		return "gregor init"
	}
	return "user " + path.Base(folder)
}

func (r initReport) replaces(file string) bool {
	return slices.ContainsFunc(r.Changes, func(c setup.Change) bool { return c.Replaces && path.Base(c.Name) == file })
}

func (r initReport) printStepsForNodes() {
	if len(r.Added) > 0 {
		r.say("\nCopy each new node's folder to its machine, and start the node there, for example:")
		r.say("  gregor server %s", path.Join(r.Added[0].Folder(), setup.NodeFile))
		if r.IsNew {
			r.say("The cluster forms when all its controllers run.")
		}
		r.say("Then check the cluster from here:\n  gregor doctor %s", r.asAdmin())
	}
	if r.IsNew && r.Cluster.Secure {
		r.say("The console is at %s. Log in as admin, with the password in %s.",
			r.Cluster.ConsoleURL(r.Cluster.Brokers()[0]), r.path(setup.AdminFolder, setup.PasswordFile))
	}
	if r.replaces(setup.NodeFile) {
		r.say("\nCopy each updated %s to its machine too. Restart those nodes one by one, and run this before each:", setup.NodeFile)
		r.say("  gregor cluster wait %s", r.asAdmin())
	}
	if r.replaces(setup.KeyStoreFile) {
		r.say("\nCopy each %s to its machine. A running node uses it within 10 s, without a restart.", setup.KeyStoreFile)
	}
}

func (r initReport) printStepsForClients() {
	if !r.Cluster.Secure {
		return
	}
	for _, name := range r.request.Clients {
		r.say("\nCreate the user %s in the running cluster, and grant it its topics and groups:", name)
		r.say("  gregor user create %s --password-file %s %s", name, r.path(setup.ClientsFolder, name, setup.PasswordFile), r.asAdmin())
		r.say("  gregor acl allow User:%s read write --topic TOPIC %s", name, r.asAdmin())
		r.say("  gregor acl allow User:%s read --group GROUP %s", name, r.asAdmin())
	}
}

func (r initReport) printSecrets() {
	if !r.Expiry.IsZero() {
		r.say("\nThe new certificates expire on %s. Before that day, run: gregor init %s --renew", r.Expiry.UTC().Format(time.DateOnly), r.path())
	}
	if r.IsNew && r.Cluster.Secure {
		r.say("Keep %s in a private place: it contains passwords, and you need it to add nodes.", r.path())
	}
	if slices.ContainsFunc(r.Changes, func(c setup.Change) bool { return c.Name == setup.AuthorityKeyFile }) {
		r.say("Move %s to a password manager or an offline disk, and never to a node: this key can sign a certificate\n"+
			"for any host. Only new nodes and renewals need it (--ca-key).", r.path(setup.AuthorityKeyFile))
	}
}
