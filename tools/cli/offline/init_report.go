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

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/setup"
)

// initReport prints what gregor init has written, and what the operator does next.
type initReport struct {
	out     io.Writer
	request setup.Request
	*setup.Plan
}

var plainWord = lazyregexp.New(`^[\w@./:-]+$`)

// path returns a path below the cluster's folder, as a word for a shell.
func (r initReport) path(names ...string) string {
	return shellPath(filepath.Join(r.request.Folder, path.Join(names...)))
}

func shellPath(name string) string {
	whole := filepath.ToSlash(name)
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
	if dryRun && r.request.ClientsReady && r.request.Rotate != setup.Authority {
		revoked := "old"
		if r.request.Cancel {
			revoked = "new"
		}
		r.say("The cluster would refuse the %s password.", revoked)
	}
	if len(r.Changes) == 0 {
		if !r.request.ClientsReady && !r.IsIdle {
			r.say("%s has all these files already.", r.path())
		}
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
		fmt.Fprintln(w, "DIRECTORY\tFOR\tRESULT\tFILES")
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

func (r initReport) writes(name string) bool {
	return slices.ContainsFunc(r.Changes, func(c setup.Change) bool { return c.Name == name })
}

func (r initReport) replaces(file string) bool {
	return slices.ContainsFunc(r.Changes, func(c setup.Change) bool { return c.Replaces && path.Base(c.Name) == file })
}

func (r initReport) printSteps() {
	switch {
	case r.request.Rotate != "":
		r.printRotation()
	case r.request.Recover:
		r.printRecovery()
	case len(r.Removed) > 0:
		r.printRemoval()
	default:
		r.printStepsForNodes()
		r.printStepsForClients()
	}
}

func (r initReport) printRemoval() {
	if r.replaces(setup.NodeFile) {
		r.say("\nCopy each updated %s to its machine. The restart can wait.", setup.NodeFile)
	}
	r.printStepsForClients()
	for _, n := range r.Removed {
		r.say("\nDelete %s, and the node's files on %s.", r.path(n.Folder()), n.Host)
	}
	if r.Cluster.Secure {
		r.say("If you cannot erase them, run: gregor init %s --rotate %s", r.path(), setup.NodePassword)
	}
}

func (r initReport) printStepsForNodes() {
	if len(r.Added) > 0 {
		r.say("\nCopy each new node's directory to its machine, and start the node there, for example:")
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
		r.say("\nCopy each updated %s to its machine too. Restart those nodes one by one, and run this before each:",
			setup.NodeFile)
		r.say("  gregor cluster wait %s", r.asAdmin())
	}
	if r.replaces(setup.KeyStoreFile) {
		r.say("\nCopy each %s to its machine. A running node uses it within 10 s, without a restart.", setup.KeyStoreFile)
	}
}

func (r initReport) printStepsForClients() {
	if r.replaces(setup.JavaFile) || r.replaces(setup.LibrdkafkaFile) || r.replaces(setup.ExternalJavaFile) {
		r.say("\nCopy the updated client files to your profile, and to the applications before their next start.")
	}
	if brokers := r.Cluster.Brokers(); len(r.request.External) > 0 && brokers[0].External != "" {
		r.say("\nForward these addresses as plain TCP. Clients that use them need %s or %s.",
			setup.ExternalJavaFile, setup.ExternalLibrdkafkaFile)
		for _, n := range brokers {
			r.say("  %s -> %s", n.External, n.Address(setup.ExternalPort))
		}
	}
	if !r.Cluster.Secure {
		return
	}
	for _, name := range r.request.Clients {
		if !r.writes(path.Join(setup.ClientsFolder, name, setup.PasswordFile)) {
			r.say("\n%s keeps its password. To change it, add --rotate %s.", name, setup.ClientPassword)
		}
		r.say("\nCreate the user %s in the running cluster, and grant it its topics and groups:", name)
		r.say("  gregor user create %s --password-file %s %s",
			name, r.path(setup.ClientsFolder, name, setup.PasswordFile), r.asAdmin())
		r.say("  gregor acl allow User:%s read write --topic TOPIC %s", name, r.asAdmin())
		r.say("  gregor acl allow User:%s read --group GROUP %s", name, r.asAdmin())
	}
}

func (r initReport) printSecrets() {
	if !r.Expiry.IsZero() {
		r.say("\nThe new certificates expire on %s. Before that day, run: gregor init %s --renew%s",
			r.Expiry.UTC().Format(time.DateOnly), r.path(), r.certificateFlags())
	}
	if r.IsNew && r.Cluster.Secure {
		r.say("Keep %s in a private place: it contains passwords, and you need it to add nodes.", r.path())
	}
	if r.writes(setup.AuthorityKeyFile) {
		r.say("Move %s to a password manager or an offline disk, and never to a node: this key can sign a certificate\n"+
			"for any host. Only new nodes and renewals need it (--ca-key).", r.path(setup.AuthorityKeyFile))
	}
}
