package arch

import (
	"bytes"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/racetest"
)

// goList returns the lines of `go list` in the root of the module.
func goList(t *testing.T, args ...string) []string {
	t.Helper()
	cmd := exec.Command("go", append([]string{"list"}, args...)...)
	cmd.Dir, cmd.Stderr = "../..", t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

func isCloudSDK(pkg string) bool {
	return slices.ContainsFunc([]string{"github.com/aws", "github.com/Azure", "cloud.google.com", "google.golang.org/api", "google.golang.org/grpc"},
		func(tree string) bool { return under(pkg, tree) })
}

func TestTheLibraryForTestsIsLight(t *testing.T) {
	const maxPackages = 560 // with the standard library
	packages := goList(t, "-deps", "-test", "./gregortest")
	if i := slices.IndexFunc(packages, isCloudSDK); i >= 0 {
		t.Errorf("gregortest imports %s: only storage/objects/cloud may, and gregortest must not reach that", packages[i])
	}
	if len(packages) > maxPackages {
		t.Errorf("gregortest imports %d packages, and each user compiles them: stay below %d", len(packages), maxPackages)
	}
}

// A package compiles all methods of each generic type that it reaches through fields or signatures, and so does each of
// its test binaries. The number of such symbols in its object file is a measure of that time which has no noise.
func TestGenericTypesAreCompiledInFewPackages(t *testing.T) {
	racetest.Skip(t, "the program would be compiled again, and without it")
	const (
		maxForOnePackage = 6000
		maxForAll        = 130_000
		cure             = "put a generic type behind an interface where the packages above it begin"
	)
	compiledIn := map[string][]string{ // by a part of a symbol that compiling a large generic type adds
		"]).nodeRebalance.arginfo":               {"controller/image", "controller/authz", "protocol/serde/subjects"},
		"groupcoord/runtime.(*workers[go.shape.": {"groupcoord", "groupcoord/txn", "groupcoord/sharecoord", "broker/coord", "broker", "broker/node"},
	}
	all := 0
	for _, line := range goList(t, "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", "./cmd/gregor") {
		path, file, _ := strings.Cut(line, " ")
		pkg, isOurs := strings.CutPrefix(path, module+"/")
		if !isOurs {
			continue
		}
		object, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for symbol, packages := range compiledIn {
			if compiles := bytes.Contains(object, []byte(symbol)); compiles != slices.Contains(packages, pkg) {
				t.Errorf("%s compiles %s: %v. Exactly %v should: %s", pkg, symbol, compiles, packages, cure)
			}
		}
		symbols := bytes.Count(object, []byte("[go.shape."))
		if symbols > maxForOnePackage {
			t.Errorf("%s has %d generic symbols, and may have %d: %s", pkg, symbols, maxForOnePackage, cure)
		}
		all += symbols
	}
	if all > maxForAll {
		t.Errorf("the program has %d generic symbols, and may have %d: %s", all, maxForAll, cure)
	}
}
