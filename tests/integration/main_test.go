package integration

import (
	"net"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/tempdir"
)

func TestMain(m *testing.M) {
	// The first lookup creates channels of package net. If a bubble owned them, a lookup in another bubble would end the process.
	net.LookupHost("localhost")
	tempdir.AvoidFullDisk()
	rig.Main(m)
}
