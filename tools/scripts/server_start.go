package scripts

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs/properties"
)

// serverStart checks the command line of kafka-server-start, and implements -daemon. Without -daemon, the program
// runs gregor server; see OwnCommand.
var serverStart = Script{name: "kafka-server-start", summary: "USAGE: kafka-server-start.sh [-daemon] server.properties [--override property=value]*", run: startDaemon, options: []option{
	{name: "daemon", help: "run in the background, and append the log to kafkaServer.out in $LOG_DIR (default: ../logs from the directory of this script)"},
	{name: "override", arg: "property=value", repeated: true, help: "a property to set instead of the file's; may be given several times"},
}}

// earlyExitWindow is how long -daemon watches the node. It does not wait until the node is ready, because the first
// node of a quorum is ready only after the next one has been started.
const earlyExitWindow = time.Second

// serverArguments returns the arguments of gregor for a command line of kafka-server-start.
func serverArguments(a *arguments) ([]string, error) {
	switch {
	case len(a.words) == 0:
		return nil, usage("Name a configuration file: kafka-server-start.sh [-daemon] server.properties")
	case len(a.words) > 1:
		return nil, usage("Found non argument parameters: %s", strings.Join(a.words[1:], ","))
	}
	if err := properties.Override(map[string]string{}, a.values["override"]); err != nil {
		return nil, err
	}
	args := []string{"server", a.words[0]}
	for _, pair := range a.values["override"] {
		args = append(args, "--override="+pair)
	}
	return args, nil
}

func startDaemon(ctx context.Context, c *call) error {
	args, err := serverArguments(c.arguments)
	if err != nil {
		return err
	}
	props, err := properties.ReadNodeFile(c.words[0])
	if err != nil {
		return err
	}
	if err := properties.Override(props, c.values["override"]); err != nil {
		return err
	}
	if _, err := c.offline.LoadNode(props); err != nil {
		return fmt.Errorf("%s: %w", c.words[0], err)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := openDaemonLog()
	if err != nil {
		return fmt.Errorf("%w; set LOG_DIR to a directory for the log", err)
	}
	defer log.Close()
	node := &exec.Cmd{Path: self, Args: append([]string{"gregor"}, args...), Stdout: log, Stderr: log, SysProcAttr: detached()}
	if err := node.Start(); err != nil {
		return err
	}
	ended := make(chan struct{})
	go func() {
		_ = node.Wait() // every end is a failure
		close(ended)
	}()
	select {
	case <-ended:
		return fmt.Errorf("The node has ended (%v). The last line of %s says why.", node.ProcessState, log.Name())
	case <-ctx.Done():
	case <-time.After(earlyExitWindow):
	}
	return nil
}

func openDaemonLog() (*os.File, error) {
	script, _ := exec.LookPath(os.Args[0]) // after an error the default is relative to the working directory
	dir := cmp.Or(os.Getenv("LOG_DIR"), filepath.Join(filepath.Dir(script), "..", "logs"))
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, err
	}
	return os.OpenFile(filepath.Join(dir, "kafkaServer.out"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o640)
}
