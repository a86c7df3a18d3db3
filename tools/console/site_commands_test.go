package console

import (
	"runtime"
	"testing"
	"weak"
)

// Each action builds the commands, whose context has the user's login.
func TestCommandsOfAnActionAreReleased(t *testing.T) {
	root := weak.Make(commands())
	if runtime.GC(); root.Value() != nil {
		t.Error("the commands are still reachable")
	}
}
