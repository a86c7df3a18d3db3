package arch

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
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
