package web

import (
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/gregorbroker/gregor/tools/console/health"
)

func TestABrokenConnectionFollowsFromASilentBroker(t *testing.T) {
	for _, err := range []error{io.EOF, net.ErrClosed} {
		line := fmt.Sprint("could not read partition 1: ", err)
		if cause := causeOf(new(Request), &health.State{Silent: []health.Broker{{ID: 3, Address: "b3:9092"}}}, line); cause != "broker 3 does not answer" {
			t.Errorf("%s has the cause %q", line, cause)
		}
		if cause := causeOf(new(Request), new(health.State), line); cause != "" {
			t.Errorf("in a healthy cluster, %s has the cause %q", line, cause)
		}
	}
}
