package server

import (
	"net"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// A development node has no authentication. By default only programs of the same machine reach it, and an
// address without a host, which would be every address, is refused.
func TestDevelopmentNodeStaysOnLoopback(t *testing.T) {
	t.Parallel()
	flags := pflag.NewFlagSet("gregor", pflag.ContinueOnError)
	Development(flags, "")
	listen := flags.Lookup("listen").DefValue
	props, err := devProperties(devOptions{data: t.TempDir(), listen: listen})
	if err != nil {
		t.Fatal(err)
	}
	addresses := append(strings.Split(props["listeners"], ","), props["gregor.http.listener"])
	for _, address := range addresses {
		if _, after, ok := strings.Cut(address, "://"); ok {
			address = after
		}
		if host, _, err := net.SplitHostPort(address); err != nil || host != "localhost" {
			t.Errorf("the address %s is not on localhost: %v", address, err)
		}
	}
	if _, err := devProperties(devOptions{data: t.TempDir(), listen: ":9092"}); err == nil || !strings.Contains(err.Error(), "names no host") {
		t.Errorf("--listen :9092: %v", err)
	}
}
