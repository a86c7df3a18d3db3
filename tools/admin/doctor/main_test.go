package doctor

import (
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/tempdir"
)

func TestMain(m *testing.M) {
	tempdir.AvoidFullDisk()
	m.Run()
}
