package node

import (
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// founderWarnings explains why a new cluster may wait indefinitely: its founder recognizes itself only by its address.
// No broker starts then, so doctor cannot tell.
func founderWarnings(cfg *config.Node) []string {
	if !cfg.Controller || cfg.Values.String(prop.GregorFormatClusterID) == "" || len(cfg.Bootstrap) == 0 {
		return nil
	}
	address := cfg.ControllerAdvertised[0].DialAddress()
	if slices.ContainsFunc(cfg.ControllerAddresses(), func(listed string) bool { return strings.EqualFold(listed, address) }) {
		return nil
	}
	return []string{"controller.quorum.bootstrap.servers is missing " + address + ", which is this controller's address in advertised.listeners; " +
		"a new cluster starts only when a controller advertises the first address of that list"}
}
