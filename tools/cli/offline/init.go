package offline

import (
	"path"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/setup"
)

// InitCommand returns gregor init.
func InitCommand() *cobra.Command {
	var r setup.Request
	var showsStatus bool
	cmd := &cobra.Command{
		Use:   "init DIR",
		Short: "Generate a secure cluster's configuration; add nodes and rotate secrets",
		Long: `Writes one directory for each node, and one for the administrator. Copy each node's directory to its
machine, and run 'gregor server' with the server.properties in it. The cluster has three replicas
with two in sync, TLS, SASL, ACLs, an audit log, metrics and the console.

Name each node as clients and other nodes reach it. HOST uses the ports 9092 (clients), 9093
(controllers), 9094 (brokers), 9404 (metrics) and 9080 (console). HOST:PORT uses PORT and the next
four ports instead, so that one machine can run several nodes.

Run it again with the same DIR to change the cluster. It keeps your edits, and says what to copy.

--rotate replaces a secret without a restart of a node, in steps. Each step prints the next
command, and is refused until every node has taken the one before.
Only --rotate, --status, --remove and --recover connect to the cluster.`,
		Example: `  gregor init prod --controllers c1,c2,c3 --brokers b1,b2,b3
  gregor init small --nodes a,b,c --racks a=zone-1,b=zone-2,c=zone-3 --data /mnt/disk/gregor
  gregor init trial --nodes localhost:19092,localhost:19102,localhost:19112
  gregor init prod --brokers b4
  gregor init prod --client billing
  gregor init prod --renew --ca-key /media/safe/ca.key
  gregor init prod --rotate authority --certificates certs
  gregor init prod --rotate client-password --client billing
  gregor init prod --external b1=k1.example.com,b2=k2.example.com,b3=k3.example.com
  gregor init prod --remove b4`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return human.Usage("name one directory, and separate hosts only by commas: gregor init prod --nodes a,b,c")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("rotate") && r.Rotate == "" {
				return human.Usage("--rotate: name the secret, such as authority")
			}
			r.Folder = args[0]
			r.Now = time.Now()
			if showsStatus {
				return printRotations(cmd, r)
			}
			return runInit(cmd, r)
		},
	}
	addInitFlags(cmd, &r)
	cmd.Flags().BoolVar(&showsStatus, "status", false, "show the unfinished rotations and their next commands")
	return command.Acts(cmd)
}

func addInitFlags(cmd *cobra.Command, r *setup.Request) {
	fl := cmd.Flags()
	fl.StringSliceVar(&r.Controllers, "controllers", nil, "`hosts` that are only controllers, comma separated")
	fl.StringSliceVar(&r.Brokers, "brokers", nil, "`hosts` that are only brokers")
	fl.StringSliceVar(&r.Combined, "nodes", nil, "`hosts` that are broker and controller")
	fl.StringToStringVar(&r.Racks, "racks", nil, "`host=rack` for each broker and controller, comma separated")
	fl.StringSliceVar(&r.DataDirs, "data", nil, "`directories` for the data of the new nodes, one per disk (default: data in the node's directory)")
	fl.BoolVar(&r.Insecure, "insecure", false, "disable TLS, authentication and ACLs: everyone who reaches the ports may do anything")
	fl.StringVar(&r.Certificates, "certificates", "", "`directory` with your own ca.pem, and HOST.crt and HOST.key for each node (default: a new CA)")
	fl.StringVar(&r.AuthorityKey, "ca-key", "", "`file` with the CA's key, which signs new certificates (default: ca.key in DIR)")
	fl.BoolVar(&r.Renew, "renew", false, "replace the certificates of all nodes")
	fl.StringSliceVar(&r.Clients, "client", nil, "write the files for the application with this user `name`, for Java and librdkafka")
	fl.StringToStringVar(&r.External, "external", nil,
		"`broker=host[:port]`: a second address for each broker, "+
			"which a NAT or load balancer forwards to its port 9095 (or PORT+5)")
	fl.StringSliceVar(&r.Remove, "remove", nil, "take `hosts` that have left the cluster out of all files")
	fl.StringVar(&r.Rotate, "rotate", "",
		"take the next step to replace a `secret`: authority, node-password, admin-password, "+
			"or client-password with --client")
	fl.BoolVar(&r.ClientsReady, "clients-ready", false,
		"with --rotate: confirm that all clients run with the files of the first step")
	fl.BoolVar(&r.Finish, "finish", false, "with --rotate: check the last step on the nodes, and never begin a rotation")
	fl.BoolVar(&r.Cancel, "cancel", false, "with --rotate: undo the first step, and keep the old secret")
	fl.BoolVar(&r.Recover, "recover", false,
		"rebuild a lost DIR from the nodes' files, which you have copied to DIR/HOST")
	fl.BoolVar(&r.Force, "force", false,
		"skip the checks of the running cluster; a node that misses a step is locked out until it gets its files")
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
		report.printSteps()
		report.printSecrets()
	}
	command.Warn(cmd, plan.Warnings...)
	return err
}
