package mirror

import (
	"fmt"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// link is a lane's connection to one broker.
type link struct {
	transfer.Link
	site, rights string // for messages
}

func newLink(dialer *conn.Dialer, address, site, rights string) link {
	return link{transfer.Link{Dialer: dialer, Address: address, ClientID: ClientID}, site, rights}
}

// explain names the broker, unless the error is about both logs.
func (k *link) explain(err error) error {
	if err == nil || isStop(err) {
		return err
	}
	if isDenied(err) {
		return fmt.Errorf("the %s at %s: %w; the mirror's user needs %s", k.site, k.Address, err, k.rights)
	}
	return fmt.Errorf("the %s at %s: %w", k.site, k.Address, err)
}
