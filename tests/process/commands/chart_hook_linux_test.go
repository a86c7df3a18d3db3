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
// release has one node.
func checkChartValues(t *testing.T, installed, wanted, nodes string) (string, error) {
	const first = "0 localhost\n"
	const common = "controller.listener.names=CONTROLLER\ninter.broker.listener.name=INTERNAL\n" +
		"listener.security.protocol.map=CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT\n"
	root := t.TempDir()
	shared := common + "log.dirs=" + root + "/data\n"
	files := map[string]string{
		"gregor/server.properties": shared + wanted, "gregor/client.properties": "",
		"gregor/brokers": nodes, "gregor/voters": first, "gregor/possible-voters": first,
		"gregor-installed/server.properties": shared + installed,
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
func TestChartUpgradeKeepsOnlyInstalledRestrictions(t *testing.T) {
	t.Parallel()
	const (
		policy            = "create.topic.policy.class.name=io.example.A\n"
		quotas            = "client.quota.callback.class=io.example.B\n"
		invalid           = "num.partitions=many\n"
		oneNode, twoNodes = "0 localhost\n", "0 localhost\n1 localhost\n"
		warning, refusal  = "warning: the present nodes start", "refused: a node cannot start"
	)
	for name, test := range map[string]struct{ installed, wanted, nodes, want string }{
		"none":                {"", "", twoNodes, ""},
		"removed":             {policy, "", twoNodes, ""},
		"kept":                {policy + quotas, policy + quotas + "num.partitions=2\n", oneNode, warning},
		"one is removed":      {policy + quotas, policy, oneNode, warning},
		"added":               {"", policy, oneNode, refusal},
		"another is added":    {policy, policy + quotas, oneNode, refusal},
		"kept for a new node": {quotas, quotas, twoNodes, refusal},
		"invalid as before":   {policy + invalid, policy + invalid, oneNode, refusal},
	} {
		out, err := checkChartValues(t, test.installed, test.wanted, test.nodes)
		if (err != nil) != (test.want == refusal) || !strings.Contains(out, test.want) || test.want == "" && out != "" {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}
