package commands

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

// checkChartValues runs the check of the Helm chart's hook, with its directories below a temporary one. The installed
// release has the same values.
func checkChartValues(t *testing.T, wanted string) (string, error) {
	const first = "0 localhost\n"
	const common = "controller.listener.names=CONTROLLER\ninter.broker.listener.name=INTERNAL\n" +
		"listener.security.protocol.map=CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT\n"
	root := t.TempDir()
	shared := common + "log.dirs=" + root + "/data\n"
	files := map[string]string{
		"gregor/server.properties": shared + wanted, "gregor/client.properties": "",
		"gregor/brokers": first, "gregor/voters": first,
		"gregor-installed/server.properties": shared + wanted,
		"gregor-installed/brokers":           first, "gregor-installed/voters": first,
	}
	relocate := strings.NewReplacer("/etc/", root+"/", "/tmp/", root+"/scratch/")
	for _, name := range []string{"hook.sh", "common.sh"} {
		script, err := os.ReadFile("../../../deploy/helm/gregor/files/" + name)
		rig.Must(t, err)
		files["gregor/"+name] = relocate.Replace(string(script))
	}
	for name, content := range files {
		path := filepath.Join(root, name)
		rig.Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		rig.Must(t, os.WriteFile(path, []byte(content), 0o600))
	}
	bin := t.TempDir()
	rig.Must(t, os.Symlink(rig.Binary(t), filepath.Join(bin, "gregor")))
	cmd := exec.Command("bash", filepath.Join(root, "gregor/hook.sh"), "check_values")
	cmd.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// The hook must refuse exactly the values with which a node would not start.
func TestChartRefusesValuesWithWhichNoNodeStarts(t *testing.T) {
	t.Parallel()
	for values, cause := range map[string]string{
		"num.partitions=2":                            "",
		"num.partitions=many":                         "num.partitions",
		"create.topic.policy.class.name=io.example.A": "io.example.A",
	} {
		out, err := checkChartValues(t, values+"\n")
		isRefused := strings.Contains(out, "refused: a node cannot start")
		if isRefused != (cause != "") || isRefused != (err != nil) || !strings.Contains(out, cause) {
			t.Errorf("%s: %v\n%s", values, err, out)
		}
	}
}
