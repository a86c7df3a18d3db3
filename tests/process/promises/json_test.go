package promises

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/controller/audit"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tests/rig/recorded"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/admin/activity"
	clusteradmin "github.com/gregorbroker/gregor/tools/admin/cluster"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/doctor"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/lag"
	"github.com/gregorbroker/gregor/tools/admin/logdir"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/admin/rename"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/admin/tiered/rebuild"
	"github.com/gregorbroker/gregor/tools/admin/top"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/admin/txn"
	"github.com/gregorbroker/gregor/tools/admin/user"
	"github.com/gregorbroker/gregor/tools/apply/plan"
	"github.com/gregorbroker/gregor/tools/apply/spec"
	"github.com/gregorbroker/gregor/tools/chaos/judge"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/bench"
	"github.com/gregorbroker/gregor/tools/transfer/backup"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
	"github.com/gregorbroker/gregor/tools/transfer/restore"
	"github.com/gregorbroker/gregor/tools/transfer/topiccopy"
)

// jsonCommands are the clients that print JSON, with arguments. If a command prints a Go type, its fields
// come from the type, because one run omits the empty ones. Otherwise they come from the output.
var jsonCommands = []struct {
	command, args string
	prints        any
}{
	{"acl list", "", acl.Entry{}},
	{"acl allow", "User:json read --topic json", acl.Entry{}},
	{"acl deny", "User:json write --topic json", acl.Entry{}},
	{"acl who", "--topic json", acl.Access{}},
	{"acl remove", "User:json --topic json", acl.Entry{}},
	{"audit verify-topic", "audit", audit.NodeChain{}},
	{"bench", "--records 10 --size 20 --partitions 1", bench.Result{}},
	{"cluster brokers", "", clusteradmin.Broker{}},
	{"cluster features", "", clusteradmin.Feature{}},
	{"cluster balance", "", moves.Entry{}},
	{"cluster set-feature", "share.version=1 --dry-run", clusteradmin.FeatureChange{}},
	{"cluster wait", "", clusteradmin.InSync{}},
	{"topic set-replicas", "segments 1", moves.Entry{}},
	{"config show", "topic segments", config.Entry{}},
	{"config set", "group json consumer.session.timeout.ms=50000", config.Changed{}},
	{"config unset", "group json consumer.session.timeout.ms", config.Changed{}},
	{"consume", "segments", nil},
	{"doctor", "-b LOGINS", doctor.Finding{}},
	{"group describe", "consumer", lag.GroupReport{}},
	{"group list", "", group.Listed{}},
	{"group reset", "json segments --to earliest --execute", group.Reset{}},
	{"group remove-topic", "json segments --dry-run", group.RemovedTopic{}},
	{"group delete", "json --execute", group.Deleted{}},
	{"logdir list", "", logdir.Dir{}},
	{"logdir move", "segments --broker BROKER --to LOGDIR", logdir.Moved{}},
	{"logdir cordon", "--broker BROKER", logdir.Dir{}},
	{"logdir uncordon", "--broker BROKER", logdir.Dir{}},
	{"produce", "recreated", nil},
	{"quota set", "--user json producer_byte_rate=1MB", quota.Quota{}},
	{"quota list", "", quota.Quota{}},
	{"quota unset", "--user json", quota.Quota{}},
	{"top", "", top.Row{}},
	{"quorum", "", quorum.Replica{}},
	{"share create", "created segments --from latest", share.Created{}},
	{"share reset", "created --to earliest --execute", share.Reset{}},
	{"share redrive", "created --dead-letter-topic segments --dry-run", share.Redriven{}},
	{"share pause", "created", share.PauseChange{}},
	{"share resume", "created", share.PauseChange{}},
	{"share remove-topic", "created segments --dry-run", group.RemovedTopic{}},
	{"share delete", "created --execute", share.Deleted{}},
	{"share describe", "workers", lag.QueueReport{}},
	{"share jobs", "workers", share.Jobs{}},
	{"share list", "", share.Report{}},
	{"topic create", "new", nil},
	{"topic add-partitions", "trimmed --to 2", cli.TopicResult{}},
	{"topic copy", "new copied", topiccopy.Result{}},
	{"topic rename", "copied renamed", rename.Result{}},
	{"topic empty", "new", topic.Emptied{}},
	{"topic delete", "codecs", cli.TopicResult{}},
	{"topic undelete", "codecs --accept-loss", topic.Undeletion{}},
	{"topic describe", "segments", cli.DescribedTopic{}},
	{"topic list", "", topic.Sized{}},
	{"txn describe", "open", txn.Transaction{}},
	{"txn list", "", txn.Transaction{}},
	{"txn abort", "open --execute", txn.Aborted{}},
	{"user create", "json", user.User{}},
	{"user list", "", user.User{}},
	{"user set-password", "json", user.User{}},
	{"user delete", "json", user.User{}},
}

// jsonTypes are what the commands print that need a cluster of several nodes, remote storage, a registry, or a job in progress. The tests of cmd/gregor run them.
var jsonTypes = map[string]any{
	"backup list": backup.Listed{}, "backup status": backup.Status{}, "backup verify": backup.Verified{}, "backup prune": cli.PrunedBackup{},
	"restore --offsets-only": restore.SavedOffset{},
	"backup":                 backup.Result{}, "restore --from": restore.Copied{},
	"restore": rebuild.Topic{}, "check --store": tiered.Finding{}, "check --store, totals": tiered.Totals{},
	"schema list": schema.Version{}, "schema get": schema.Version{}, "schema delete": schema.Deletion{},
	"schema register": schema.Outcome{}, "schema check": schema.Outcome{},
	"schema compatibility": schema.Compatibility{}, "schema verify": schema.Unreadable{},
	"share skip": share.MovedJob{}, "share retry": share.MovedJob{}, "share retry --all": share.RetriedJobs{},
	"mirror run": mirror.Planned{}, "mirror status": mirror.TopicStatus{}, "mirror promote": mirror.End{}, "mirror demote": mirror.Demoted{},
	"apply": plan.Change{}, "export": spec.File{},
	"chaos":                judge.Report{},
	"topic list --deleted": topic.Deleted{}, "topic list --unused": activity.Unused{},
	"cluster drain": moves.Entry{}, "cluster moves": clusteradmin.Move{},
	"cluster elect-leaders": clusteradmin.Election{},
	"quorum add":            quorum.Change{}, "quorum remove": quorum.Change{},
	"cluster unregister": clusteradmin.Unregistered{}, "cluster unregister-controller": clusteradmin.Unregistered{},
}

// withoutJSON are the commands that accept --output, and print the same text with each value.
var withoutJSON = []string{"chart after", "chart before"}

// fields is a set of entries such as "topic describe: partitions[].leader number".
type fields map[string]bool

// partitionName matches the keys of maps by partition, which are data.
var partitionName = regexp.MustCompile(`^.*-\d+$`)

// addValue adds the fields of decoded JSON. Null adds nothing, because it shows no type.
func (f fields) addValue(path string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for name, member := range v {
			f.addValue(join(path, partitionName.ReplaceAllString(name, "*")), member)
		}
	case []any:
		for _, element := range v {
			f.addValue(path+"[]", element)
		}
	case nil:
	default:
		f.addType(path, reflect.TypeOf(v))
	}
}

// addType adds the fields that encoding/json writes for a type.
func (f fields) addType(path string, t reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer:
		f.addType(path, t.Elem())
	case reflect.Slice:
		f.addType(path+"[]", t.Elem())
	case reflect.Map:
		f.addType(join(path, "*"), t.Elem())
	case reflect.Struct:
		for field := range t.Fields() {
			switch name, _, _ := strings.Cut(field.Tag.Get("json"), ","); {
			case name == "-" || !field.IsExported() && !field.Anonymous:
			case name != "":
				f.addType(join(path, name), field.Type)
			case field.Anonymous:
				f.addType(path, field.Type)
			default:
				f.addType(join(path, field.Name), field.Type)
			}
		}
	case reflect.String, reflect.Bool, reflect.Interface:
		f[path+" "+t.Kind().String()] = true
	default:
		f[path+" number"] = true
	}
}

func join(path, name string) string {
	if strings.HasSuffix(path, ":") {
		return path + " " + name
	}
	return path + "." + name
}

func objects(t *testing.T, lines string) (all []map[string]any) {
	t.Helper()
	for line := range strings.Lines(lines) {
		var object map[string]any
		if err := json.Unmarshal([]byte(line), &object); err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		all = append(all, object)
	}
	return all
}

// outcome runs a program with one line of input, and returns its standard output and its exit code.
func outcome(t *testing.T, program string, args ...string) (string, int) {
	cmd := exec.Command(program, args...)
	cmd.Stdin, cmd.Env = strings.NewReader("line\n"), append(os.Environ(), "GREGOR_PROFILE=")
	out, err := cmd.Output()
	if exit := (*exec.ExitError)(nil); !errors.As(err, &exit) {
		check(t, err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// printed returns the objects that a command prints with -o json. There must be one.
func printed(t *testing.T, args ...string) []map[string]any {
	t.Helper()
	var out string
	rig.Await(t, func() error { // the broker may not know yet what the command before has changed
		var code int
		if out, code = outcome(t, program(t), append(args, "-o", "json")...); out == "" {
			return fmt.Errorf("gregor %s prints nothing, and ends with %d", strings.Join(args, " "), code)
		}
		return nil
	})
	return objects(t, out)
}

func (c *cluster) testJSON(t *testing.T) {
	f := fields{}
	known := append([]string{"version", "check", "dump", "server", "console"}, withoutJSON...)
	rig.Await(t, func() error { // the broker sends its audit log to the topic in the background
		if out, _ := outcome(t, program(t), "audit", "verify-topic", "audit", "-o", "json", "-b", c.broker.Addr()); out == "" {
			return errors.New("the audit topic has no entries")
		}
		return nil
	})
	dir := printed(t, "logdir", "list", "-b", c.broker.Addr())[0]
	values := strings.NewReplacer("LOGINS", c.logins, "BROKER", fmt.Sprint(dir["broker"]), "LOGDIR", fmt.Sprint(dir["path"]))
	for _, j := range jsonCommands {
		known = append(known, j.command)
		args := strings.Fields(j.command + " " + values.Replace(j.args))
		if !slices.Contains(args, "-b") {
			args = append(args, "-b", c.broker.Addr())
		}
		for _, object := range printed(t, args...) {
			f.addObject(t, j.command+":", object, j.prints)
		}
	}
	for command, prints := range jsonTypes {
		known = append(known, command)
		f.addType(command+":", reflect.TypeOf(prints))
	}
	f.addValue("version:", printed(t, "version")[0])
	f.addServerCheck(t)
	f.addConsole(t, c)
	f.addFileCommands(t)
	f.addLogs(t, c)
	for _, command := range commandsWithOutput(t) {
		if !slices.Contains(known, command) {
			t.Errorf("gregor %s has --output: add it to jsonCommands or withoutJSON", command)
		}
	}
	recorded.List(t, "testdata/json.txt", slices.Collect(maps.Keys(f)))
}

// commandsWithOutput returns the commands for which the reference lists --output, as their own flag or a client flag.
func commandsWithOutput(t *testing.T) (commands []string) {
	page, err := os.ReadFile("../../../docs/reference/commands.md")
	check(t, err)
	for _, section := range regexp.MustCompile(`(?m)^#{3,4} gregor `).Split(string(page), -1)[1:] {
		command, text, _ := strings.Cut(section, "\n")
		if strings.Contains(text, "[client flags]") || strings.Contains(text, "| `-o, --output") {
			commands = append(commands, command)
		}
	}
	if !slices.Contains(commands, "topic list") || !slices.Contains(commands, "version") {
		t.Errorf("the reference has only these commands with --output: %q", commands)
	}
	return commands
}

// addServerCheck adds the fields of `gregor server --check`, with variables that leave none of them empty.
func (f fields) addServerCheck(t *testing.T) {
	cmd := exec.Command(program(t), "server", "--from-env", "--check", "-o", "json")
	cmd.Env = []string{"CLUSTER_ID=json", "KAFKA_UNKNOWN=1", "GREGOR_SCRAM_USER_1_NAME=json", "GREGOR_SCRAM_USER_1_PASSWORD=json"}
	out, err := cmd.Output()
	check(t, err)
	f.addValue("server:", objects(t, string(out))[0])
}

// addConsole adds the fields that `gregor console` prints before it serves.
func (f fields) addConsole(t *testing.T, c *cluster) {
	cmd := exec.Command(program(t), "console", "--listen", "127.0.0.1:0", "-o", "json", "-b", c.broker.Addr())
	out, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	defer cmd.Wait()
	defer cmd.Process.Kill()
	var object map[string]any
	check(t, json.NewDecoder(out).Decode(&object))
	f.addValue("console:", object)
}

// addObject adds the fields of an object, or those of its Go type. The type must have all fields of the object.
func (f fields) addObject(t *testing.T, source string, object map[string]any, goType any) {
	if goType == nil {
		f.addValue(source, object)
		return
	}
	f.addType(source, reflect.TypeOf(goType))
	text, err := json.Marshal(object)
	check(t, err)
	d := json.NewDecoder(strings.NewReader(string(text)))
	d.DisallowUnknownFields()
	if err := d.Decode(reflect.New(reflect.TypeOf(goType)).Interface()); err != nil {
		t.Errorf("%s %s is no %T: %v", source, text, goType, err)
	}
}

// addLogs adds the fields of the audit log, and those that the lines of a node's log have in common.
func (f fields) addLogs(t *testing.T, c *cluster) {
	for _, s := range []*node.Server{c.broker, c.controller} {
		text, err := os.ReadFile(filepath.Join(s.Dir(), "audit.log"))
		check(t, err)
		for _, entry := range objects(t, wholeLines(string(text))) {
			f.addObject(t, "audit log:", entry, audit.Entry{})
			changes, _ := entry["changes"].([]any)
			for _, change := range changes {
				f.addValue(fmt.Sprintf("audit log, change %s:", change.(map[string]any)["record"]), change)
			}
		}
	}
	var common fields
	for _, line := range objects(t, wholeLines(c.broker.Output())) {
		if line["logger"] != nil { // lines of the root logger have no name
			one := fields{}
			if one.addValue("log:", line); common == nil {
				common = one
			}
			maps.DeleteFunc(common, func(entry string, _ bool) bool { return !one[entry] })
		}
	}
	maps.Copy(f, common)
}

// wholeLines removes a line that a node is still writing.
func wholeLines(text string) string { return text[:strings.LastIndex(text, "\n")+1] }

// addFileCommands adds the fields of check and dump. They read the recorded folders, and a damaged one.
func (f fields) addFileCommands(t *testing.T) {
	dirs := []string{damagedFolder(t)}
	for _, object := range printed(t, "check", dirs[0]) {
		f.addValue("check:", object)
	}
	for _, name := range recordings(t) {
		dirs = append(dirs, filepath.Join(unpack(t, name), "data"))
	}
	for _, object := range printed(t, append([]string{"dump", "--records"}, dirs...)...) {
		source := fmt.Sprint("dump, ", object["kind"])
		if object["type"] != nil {
			source += fmt.Sprint(" ", object["type"])
			maps.DeleteFunc(object, func(name string, _ any) bool {
				return slices.Contains([]string{"file", "kind", "offset", "timestamp"}, name)
			})
		}
		f.addValue(source+":", object)
	}
}

// damagedFolder returns a data folder with a wrong checksum in one segment, and zeros at the end of another.
func damagedFolder(t *testing.T) string {
	dir := filepath.Join(unpack(t, recordings(t)[0]), "data")
	for partition, change := range map[string]func([]byte) []byte{
		"segments-0": func(b []byte) []byte { b[len(b)-1]++; return b },
		"codecs-0":   func(b []byte) []byte { return append(b, make([]byte, 100)...) },
	} {
		name := filepath.Join(dir, partition, "00000000000000000000.log")
		content, err := os.ReadFile(name)
		check(t, err, os.WriteFile(name, change(content), 0o600))
	}
	return dir
}
