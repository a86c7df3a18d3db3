package arch

import (
	"go/ast"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// allowed contains, for each package, the packages of the project that it may import besides itself.
// The first entry whose folder contains the importing file applies, so a subfolder comes before its
// parent.
var allowed = []struct {
	folder string
	may    []string
	why    string
}{
	{"controller/balance", []string{"protocol/extensions"}, "the commands and the controller plan alike"},
	{"controller/rackloss", []string{"protocol/ids"}, "the commands and the controller judge racks alike"},
	{"protocol/extensions", []string{"protocol/ids"}, "payloads are values and bytes"},
	{"protocol/ids", nil, "identifiers have no logic"},
	{"protocol", []string{"protocol"}, "protocol is bytes on a connection, without topics and disks"},
	{"schemas", []string{"schemas", "protocol"}, "schemas are texts and payloads, without topics and disks"},
	{"storage/vfs", []string{}, "the file system does not depend on logs"},
	{"storage/remote/catalog", []string{"storage/epochs", "storage/hold", "protocol/ids", "protocol/batch", "protocol/msgspec/wire"}, "the catalog is pure, and encodes the records of its topic"},
	{"storage/remote/remoteconfig", []string{"storage/remote", "protocol/configs"}, "it only translates properties"},
	{"storage", []string{"storage", "protocol/ids", "protocol/batch"}, "storage handles batches and offsets, not requests or error codes"},
	{"controller/image", []string{"controller/records", "protocol/ids"}, "the image is pure metadata"},
	{"controller/records", []string{"protocol/ids", "protocol/msgspec/wire"}, "records are bytes and structs"},
	{"controller/authz", []string{"controller/image", "protocol/ids", "protocol/security/principal"}, "authz is pure over an image"},
	{"controller/raft", []string{"protocol/ids"}, "the raft core does no IO and decodes no records"},
	{"controller/health", []string{"controller/image", "protocol/extensions", "protocol/ids"}, "doctor and the controller judge probes alike"},
	{"controller/decide", []string{"controller/balance", "controller/health", "controller/rackloss", "controller/image", "controller/records", "controller/authz", "storage/hold", "protocol"}, "a decision is a pure function from image and request to records"},
	{"controller", []string{"controller", "storage", "protocol"}, "controller → storage → protocol"},
	{"groupcoord/runtime", []string{"groupcoord", "protocol"}, "the runtime reaches logs through ports that broker implements"},
	{"groupcoord", []string{"groupcoord", "protocol"}, "groupcoord declares ports; broker implements them"},
	{"sharegroup", []string{"sharegroup", "groupcoord", "protocol"}, "sharegroup → groupcoord → protocol"},
	{"node", []string{"node", "broker", "controller", "groupcoord", "sharegroup", "storage", "schemas", "protocol"}, "a node connects a broker and a controller"},
	{"broker", []string{"broker", "sharegroup", "groupcoord", "storage", "controller/image", "controller/authz", "controller/records", "schemas", "protocol"}, "broker uses the controller's image only"},
	{"internal", []string{}, "internal has only leaves"},
	{"gregortest", []string{"node"}, "gregortest has only the signatures of a cluster"},
	{".", []string{"gregortest", "node", "broker", "controller", "storage", "protocol"}, "the root package starts nodes"},
	{"tools/human", []string{}, "it only formats and parses texts"},
	{"tools/admin/doctor", []string{"tools/admin", "tools/transfer/mirror", "tools/human", "controller", "storage", "protocol"}, "checks do not know their faces"},
	{"tools/admin", []string{"tools/admin", "tools/human", "controller", "storage", "schemas", "protocol"}, "operations do not know their faces"},
	{"tools/console", []string{"tools/console", "tools/admin", "tools/transfer/mirror", "tools/cli", "tools/human", "controller/audit", "controller/balance", "schemas", "protocol"}, "the console is a client, because a call of the server would bypass the authorizer"},
	{"tools/transfer/archive", []string{"storage", "protocol/ids", "protocol/batch"}, "the format of a backup handles batches and offsets, not requests"},
	{"tools/transfer", []string{"tools/transfer", "tools/admin", "tools/human", "controller", "storage", "schemas", "protocol"}, "engines do not know their commands"},
	{"tools/apply", []string{"tools/apply", "tools/admin", "tools/transfer", "tools/human", "controller/authz", "protocol"}, "it is a client, and does not know its commands"},
	{"tools/chaos", []string{"gregortest", "tools/chaos", "tools/admin", "tools/transfer", "tools/human", "protocol"}, "it sees the cluster only as a test and a client do"},
	{"tools", []string{".", "tools", "node", "broker", "controller", "groupcoord", "sharegroup", "storage", "schemas", "protocol"}, "the tools are above the server"},
	{"cmd", []string{"tools", "protocol/security/login", "storage/objects/cloud"}, "cmd only assembles the program"},
	{"examples", nil, "readers copy an example into their own module"},
	{"tests", []string{""}, "tests may import anything"},
}

// leaves are packages that import only other leaves and protocol/ids. A package may import them, unless it may import nothing.
var leaves = []string{"protocol/extensions", "internal"}

func TestImportsFollowTheArrows(t *testing.T) {
	for _, s := range load(t) {
		rule := -1
		for i, a := range allowed {
			if under(s.pkg, a.folder) {
				rule = i
				break
			}
		}
		if rule < 0 {
			t.Errorf("%s: no rule has this folder: add it to the table of this test, and a new layer also to docs/internals/architecture.md", s.path)
			continue
		}
		for _, imp := range s.file.Imports {
			path, _ := strconv.Unquote(imp.Path.Value)
			dep, ours := strings.CutPrefix(path, module+"/")
			if path == module {
				dep, ours = ".", true
			}
			if !ours || dep == s.pkg {
				continue
			}
			if under(dep, "tests") && !under(s.pkg, "tests") && !(s.test && under(dep, "tests/rig")) {
				t.Errorf("%s imports %s: only tests import tests/rig, and nothing imports the other folders of tests", s.path, dep)
				continue
			}
			if !mayImport(allowed[rule].may, dep) && !s.test {
				t.Errorf("%s imports %s: %s. Move the code, or declare an interface in %s that the importing package implements", s.path, dep, allowed[rule].why, s.pkg)
			}
		}
	}
}

func mayImport(may []string, dep string) bool {
	if may != nil {
		may = slices.Concat(may, leaves)
	}
	for _, m := range may {
		if m == "" || under(dep, m) {
			return true
		}
	}
	return false
}

// The operations on a cluster and their faces reach it only through Kafka's protocol, like any client.
func TestClientsDoNotImportTheServer(t *testing.T) {
	notClients := []string{"tools/cli/server", "tools/cli/offline", "tools/cli/dump", "tools/cli/runcmd", "tools/cli/chaoscmd", "tools/chaos"}
	server := []string{"node", "broker", "controller/decide", "sharegroup", "groupcoord"}
	isIn := func(folders []string, pkg string) bool {
		return slices.ContainsFunc(folders, func(folder string) bool { return under(pkg, folder) })
	}
	imports, chains := map[string][]string{}, map[string]string{} // a chain is the imports that lead to a package
	var queue []string
	for _, s := range load(t) {
		if s.test {
			continue
		}
		isClient := under(s.pkg, "tools") && !isIn(notClients, s.pkg)
		if isClient && chains[s.pkg] == "" {
			chains[s.pkg], queue = s.pkg, append(queue, s.pkg)
		}
		for _, imp := range s.file.Imports {
			if path, _ := strconv.Unquote(imp.Path.Value); path == module {
				imports[s.pkg] = append(imports[s.pkg], ".")
			} else if dep, ours := strings.CutPrefix(path, module+"/"); ours {
				imports[s.pkg] = append(imports[s.pkg], dep)
			}
		}
	}
	for ; len(queue) > 0; queue = queue[1:] {
		for _, dep := range imports[queue[0]] {
			if chains[dep] != "" {
				continue
			}
			if chains[dep] = chains[queue[0]] + " → " + dep; isIn(server, dep) {
				t.Errorf("%s: a client must not import the server. Move what both need to protocol. "+
					"A command that needs the server's packages belongs in tools/cli/offline, dump or server", chains[dep])
			} else {
				queue = append(queue, dep)
			}
		}
	}
}

// Three faces call each operation, and each has flags and output of its own.
func TestOperationsHaveNoFlagsAndDoNotPrint(t *testing.T) {
	for _, s := range load(t) {
		isOperation := under(s.pkg, "tools/admin") || under(s.pkg, "tools/transfer") || under(s.pkg, "tools/chaos") || under(s.pkg, "tools/apply")
		if s.test || !isOperation {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if e, ok := n.(*ast.SelectorExpr); ok {
				if pkg, ok := e.X.(*ast.Ident); ok && flagsOrOutput.MatchString(pkg.Name+"."+e.Sel.Name) {
					t.Errorf("%s uses %s.%s: take an argument or return a value, and let the face do that", s.path, pkg.Name, e.Sel.Name)
				}
			}
			return true
		})
	}
}

var flagsOrOutput = regexp.MustCompile(`^(cobra\.|pflag\.|tabwriter\.|fmt\.Print|os\.Std)`)

// Go's templates call methods by name, so the linker would keep every exported method, which adds 4 MB to the program.
func TestNoTemplatesOfTheStandardLibrary(t *testing.T) {
	for _, s := range load(t) {
		for _, imp := range s.file.Imports {
			if path, _ := strconv.Unquote(imp.Path.Value); (path == "html/template" || path == "text/template") && !s.test && !under(s.pkg, "tests") {
				t.Errorf("%s imports %s: write a templ component, or use fmt", s.path, path)
			}
		}
	}
}

// Each test binary above an importer of the SDKs links them, which takes seconds.
func TestFewPackagesImportTheCloudStores(t *testing.T) {
	may := []string{".", "cmd/gregor", "storage/objects/cloud", "tests/bench/kbench", "tests/faults/nodes", "tests/interop"}
	for _, s := range load(t) {
		for _, imp := range s.file.Imports {
			if imp.Path.Value == strconv.Quote(module+"/storage/objects/cloud") && !slices.Contains(may, s.pkg) {
				t.Errorf("%s imports storage/objects/cloud: call objects.Open, and test with a folder or a store in memory", s.path)
			}
		}
	}
}
