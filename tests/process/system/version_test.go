package system

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/slow"
)

// A program that was built without the Makefile has the version that the go command has recorded. A
// release has the version that the Makefile sets.
func TestVersion(t *testing.T) {
	slow.Test(t, "it links the program again")
	t.Parallel()
	makefile, err := os.ReadFile("../../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	variable := regexp.MustCompile(`-X main\.\w+=`).Find(makefile)
	build := func(ldflags string) string {
		program := filepath.Join(t.TempDir(), "gregor")
		if out, err := exec.Command("go", "build", "-ldflags", "-s -w "+ldflags, "-o", program, "../../../cmd/gregor").CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return program
	}
	recorded, release := build(""), build(string(variable)+"v9.8.7")
	for program, want := range map[string]string{recorded: `^gregor (v\d\S+|\(devel\)) \(Kafka `, release: `^gregor v9\.8\.7 \(Kafka `} {
		out, err := exec.Command(program, "version").CombinedOutput()
		if err != nil || !regexp.MustCompile(want).Match(out) {
			t.Errorf("%s, %v, want %s", out, err, want)
		}
	}
}
