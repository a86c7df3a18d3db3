package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	keys "github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
)

// addController makes a controller a voter of the quorum (KIP-853). The option --command-config names the
// server.properties of this controller, or a file with the keys that readControllerKeys reads. The file also has the
// security settings of the connection.
func addController(ctx context.Context, c *call, cl kmsg.Requestor) error {
	if !c.has("command-config") {
		return errors.New("You must supply the configuration file of the controller you are adding when using add-controller.")
	}
	props, err := c.properties()
	if err != nil {
		return err
	}
	// A whole configuration gives the address that the node advertises, also for a listener without a host.
	node, err := c.offline.LoadNode(props)
	if err != nil {
		node, err = readControllerKeys(props)
	}
	if err != nil {
		return err
	}
	if !node.Controller {
		return errNotController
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

var errNotController = badControllerFile("process.roles did not contain 'controller' in configuration file")

func badControllerFile(reason string) error {
	return errors.New(reason + ". Is this a valid controller configuration file?")
}

// readControllerKeys reads only the keys that Kafka's script reads: node.id, process.roles, metadata.log.dir or log.dirs,
// listeners, advertised.listeners and controller.listener.names.
func readControllerKeys(props map[string]string) (Node, error) {
	idText, hasID := props["node.id"]
	id, err := strconv.ParseInt(strings.TrimSpace(idText), 10, 32)
	firstLogDir, _, _ := strings.Cut(props["log.dirs"], ",")
	node := Node{ID: ids.NodeID(id), Controller: strings.Contains(props["process.roles"], "controller")}
	node.MetadataDir = strings.TrimSpace(cmp.Or(props["metadata.log.dir"], firstLogDir))
	switch {
	case !hasID:
		return node, badControllerFile("node.id not found in configuration file")
	case err != nil:
		return node, badControllerFile("node.id was not a number in configuration file")
	case id < 0:
		return node, badControllerFile("node.id was negative in configuration file")
	case !node.Controller:
		return node, errNotController
	case node.MetadataDir == "":
		return node, badControllerFile("Neither metadata.log.dir nor log.dirs were found")
	}
	node.ControllerAdvertised, err = controllerEndpoints(props)
	return node, err
}

// controllerEndpoints returns the address of each of controller.listener.names. An advertised address has precedence.
func controllerEndpoints(props map[string]string) ([]keys.Endpoint, error) {
	byName := map[string]keys.Endpoint{}
	for _, entry := range commaList(props["listeners"] + "," + props["advertised.listeners"]) {
		name, _, _ := strings.Cut(strings.ToUpper(entry), "://")
		parsed, err := keys.ParseListeners([]string{entry}, map[string]string{name: "PLAINTEXT"}) // AddRaftVoter has no protocol
		if err != nil {
			return nil, err
		}
		byName[name] = parsed[0]
	}
	var endpoints []keys.Endpoint
	for _, name := range commaList(strings.ToUpper(props["controller.listener.names"])) {
		e, found := byName[name]
		if !found {
			return nil, errors.New("Cannot find information about controller listener name: " + name)
		}
		endpoints = append(endpoints, e)
	}
	if len(endpoints) == 0 {
		return nil, badControllerFile("controller.listener.names was not found")
	}
	return endpoints, nil
}
