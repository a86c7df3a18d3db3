package cluster

import (
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }
