package quorum

import (
	"os"
	"runtime/debug"
	"testing"
)

// The simulation has a small heap and much garbage. With the default setting, the garbage collector needs a third of its time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(600)
	os.Exit(m.Run())
}
