package scripts

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/admin/quorum"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// addController makes a controller a voter of the quorum (KIP-853). The option --command-config names the
// server.properties of this controller. The file also has the security settings of the connection.
func addController(ctx context.Context, c *call, cl kmsg.Requestor) error {
	if !c.has("command-config") {
		return errors.New("You must supply the configuration file of the controller you are adding when using add-controller.")
	}
	props, err := c.properties()
	if err != nil {
		return err
	}
	node, err := c.offline.LoadNode(props)
	if err != nil {
		return err
	}
	if !node.Controller {
		return errors.New("process.roles did not contain 'controller' in configuration file. Is this a valid controller configuration file?")
	}
	meta, err := properties.ReadFile(filepath.Join(node.MetadataDir, "meta.properties"))
	if err != nil {
		return errors.New("Unable to read meta.properties from " + node.MetadataDir)
	}
	directory, err := ids.ParseUUID(meta["directory.id"])
	if err != nil {
		return errors.New("No directory id found in " + node.MetadataDir)
	}
	var listeners []kmsg.AddRaftVoterRequestListener
	var endpoints []string
	for _, e := range node.ControllerAdvertised {
		e.Host = e.HostOrLocalhost()
		listeners = append(listeners, kmsg.AddRaftVoterRequestListener{Name: e.Name, Host: e.Host, Port: uint16(e.Port)})
		endpoints = append(endpoints, e.String())
	}
	done := "DRY RUN of adding"
	if !c.has("dry-run") {
		done = "Added"
		if err := quorum.AddVoter(ctx, cl, int32(node.ID), directory, listeners); err != nil {
			return err
		}
	}
	fmt.Fprintf(c.out, "%s controller %d with directory id %s and endpoints: %s\n", done, node.ID, directory, strings.Join(endpoints, ", "))
	return nil
}
