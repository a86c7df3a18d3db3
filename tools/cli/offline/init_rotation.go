package offline

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/setup"
)

const copyNodeFiles = "\nCopy each node's server.properties to its machine. No node needs a restart."

// rotationSteps say what a step has done, and what the operator does before the next one.
var rotationSteps = map[string]map[setup.Step]string{
	setup.Authority: {
		setup.AcceptBoth: "Step 1 of 3: trust the old and the new authority.\n" +
			"Copy each node's ca.pem to its machine. No node needs a restart.\n" +
			"Restart each application with its updated files. Also update your profile, Prometheus, backups and mirrors.",
		setup.UseNew: "Step 2 of 3: use certificates of the new authority.\nCopy each node's node.pem to its machine.",
		setup.DropOld: "Step 3 of 3: stop trusting the old authority.\n" +
			"Copy each node's ca.pem to its machine. Clients trust the old authority until they get their updated files.",
		setup.Complete: "The rotation is complete: the nodes use only the new authority.",
	},
	setup.NodePassword: {
		setup.AcceptBoth: "Step 1 of 3: accept the old and the new password." + copyNodeFiles,
		setup.UseNew:     "Step 2 of 3: log in with the new password." + copyNodeFiles,
		setup.DropOld:    "Step 3 of 3: refuse the old password." + copyNodeFiles,
		setup.Complete:   passwordRotated,
	},
	setup.AdminPassword: {
		setup.AcceptBoth: "Step 1 of 2: the cluster accepts the old and the new password of admin.\n" +
			"Copy the administrator's files to your profile, and to all that log in as admin.\n" +
			"Copy each updated server.properties to its machine, without a restart. A cluster on empty disks needs it.",
		setup.Complete: passwordRotated,
	},
	setup.ClientPassword: {
		setup.AcceptBoth: "Step 1 of 2: the cluster accepts the old and the new password.\n" +
			"Restart each instance of the application with the updated files.\n" +
			"gregor doctor names the connected instances that still use the old password.",
		setup.Complete: passwordRotated + "\nTake a backup now: an earlier one gives a new cluster the old password.",
	},
}

const passwordRotated = "The rotation is complete: the old password is refused."

// cancelSteps replace rotationSteps with --cancel.
var cancelSteps = map[setup.Step]string{
	setup.AcceptBoth: "The files contain the old password again, and the cluster still accepts both.\n" +
		"Copy the updated files to all that have got the new password, and restart those applications.",
	setup.Complete: "The rotation is cancelled, and the old secret stays in use. " +
		"Copy each updated file to its machine. No node needs a restart.",
}

// printRotations is gregor init --status.
func printRotations(cmd *cobra.Command, r setup.Request) error {
	if cmd.Flags().NFlag() > 1 {
		return human.Usage("--status shows all rotations, and takes no other flag")
	}
	rotations, err := setup.Rotations(r)
	report := initReport{out: cmd.OutOrStdout(), request: r}
	if len(rotations) == 0 && err == nil {
		report.say("No rotation is under way.")
	}
	for _, rotation := range rotations {
		report.Plan = &setup.Plan{Step: rotation.Step}
		report.request.Rotate = rotation.Secret
		report.request.Clients = []string{human.Text(rotation.User)}
		report.request.Cancel = rotation.IsCancelled
		report.say("%s:", strings.TrimSpace(rotation.Secret+" "+human.Text(rotation.User)))
		report.printRotation()
		if rotation.Obstacle != nil {
			report.say("The next step must wait:\n  %s", strings.ReplaceAll(rotation.Obstacle.Error(), "\n", "\n  "))
		}
		report.say("")
	}
	return err
}

func (r initReport) printRotation() {
	if len(r.Changes) > 0 {
		r.say("")
	}
	switch {
	case r.IsIdle:
		r.say("No rotation of the %s is under way.", r.request.Rotate)
	case r.request.Cancel:
		r.say("%s", cancelSteps[r.Step])
	default:
		r.say("%s", rotationSteps[r.request.Rotate][r.Step])
	}
	if r.Step == setup.Complete {
		return
	}
	if r.Step == setup.AcceptBoth && !r.request.Cancel && !r.request.Recover {
		r.say("--cancel undoes this step.")
	}
	r.say("Then continue:\n  gregor init %s --rotate %s%s", r.path(), r.request.Rotate, r.flagsOfNextStep())
	if r.writes(setup.OldAuthorityKeyFile) {
		r.say("This cluster no longer needs %s.", r.path(setup.OldAuthorityKeyFile))
	}
}

func (r initReport) flagsOfNextStep() (flags string) {
	if r.request.Rotate == setup.ClientPassword {
		flags = " --client " + strings.Join(r.request.Clients, ",")
	}
	switch {
	case r.request.Cancel:
		flags += " --cancel --clients-ready"
	case r.Step == setup.DropOld:
		flags += " --finish"
	case r.Step == setup.AcceptBoth && r.request.Rotate != setup.NodePassword:
		flags += r.certificateFlags() + " --clients-ready"
	}
	return flags
}

// certificateFlags returns the flags with which a later run gets the operator's certificates too.
func (r initReport) certificateFlags() (flags string) {
	if r.request.Certificates == "" {
		return ""
	}
	if r.request.AuthorityKey != "" {
		flags = " --ca-key " + shellPath(r.request.AuthorityKey)
	}
	return " --certificates " + shellPath(r.request.Certificates) + flags
}

func (r initReport) printRecovery() {
	if r.Step == setup.AcceptBoth {
		r.request.Rotate = setup.AdminPassword
		r.printRotation()
	}
	r.say("\nCopy each application's directory back to %s, so that later changes include it.",
		r.path(setup.ClientsFolder, "NAME"))
	if r.Cluster.Secure {
		r.say("If %s is lost too, run this before the certificates expire: gregor init %s --rotate %s",
			setup.AuthorityKeyFile, r.path(), setup.Authority)
	}
}
