package child

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/gregorbroker/gregor/tools/cli/command"
)

const (
	guardArgument = "__guard"
	folderPrefix  = "gregor-run-"
)

// Guard is a second process of this program. It reads a pipe, which the system closes when gregor is killed. The guard
// then kills the command, and deletes the temporary files.
type Guard struct {
	folder      string
	environment []string // with the user's own temporary folder
	process     *exec.Cmd
	pipe        io.Writer
}

// leftovers is the message to the guard. The last one counts.
type leftovers struct {
	Folder       []byte // a path need not be UTF-8
	PID, Session int
}

// markOf returns a variable that only the processes of one command inherit.
func markOf(folder string) string { return "GREGOR_RUN=" + filepath.Base(folder) }

// StartGuard starts the guard, and makes its folder the temporary folder of this process.
func StartGuard() (*Guard, error) {
	folder, err := filepath.Abs(filepath.Join(os.TempDir(), folderPrefix+rand.Text()[:12]))
	if err != nil {
		return nil, err
	}
	if strings.Contains(folder, ",") {
		return nil, fmt.Errorf("log.dirs cannot name %s: set %s to a directory without a comma", folder, tempVariable)
	}
	g := &Guard{folder: folder, environment: os.Environ()}
	if err := g.start(); err != nil {
		return nil, fmt.Errorf("cannot start the process that cleans up after gregor: %w", err)
	}
	g.watch(0) // before the folder exists, because gregor can be killed at any time
	if err := os.Mkdir(folder, 0o700); err != nil {
		g.stop()
		return nil, fmt.Errorf("%w; set %s to a directory in which gregor may write", err, tempVariable)
	}
	if err := os.Setenv(tempVariable, folder); err != nil {
		return nil, errors.Join(err, g.Close())
	}
	return g, nil
}

func (g *Guard) start() error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	g.process = exec.Command(program, guardArgument)
	g.process.SysProcAttr = detached()
	g.process.Stderr = os.Stderr // so a reader sees the end of this stream only after the clean-up
	if g.pipe, err = g.process.StdinPipe(); err != nil {
		return err
	}
	return g.process.Start()
}

func (g *Guard) watch(pid int) {
	if err := json.NewEncoder(g.pipe).Encode(leftovers{[]byte(g.folder), pid, session()}); err != nil {
		command.Notice("if gregor is killed, it will leave %s, because its guard process has ended: %v", g.folder, err)
	}
}

func (g *Guard) stop() {
	_ = g.process.Process.Kill() // it may have ended
	_ = g.process.Wait()
}

// Close deletes the temporary files, and ends the guard.
func (g *Guard) Close() error {
	defer g.stop()
	return removeFolder(g.folder)
}

// removeFolder tries for some seconds, because Windows closes the files of a killed process gradually.
func removeFolder(folder string) (err error) {
	for range 50 {
		if err = os.RemoveAll(folder); err == nil {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	return err
}

// ExitIfGuard does the work of a guard and exits, if StartGuard has started this process.
func ExitIfGuard() {
	if len(os.Args) != 2 || os.Args[1] != guardArgument {
		return
	}
	signal.Ignore(os.Interrupt, syscall.SIGTERM, syscall.SIGHUP) // a CI server sends them to all processes of a job
	var left leftovers
	for messages := json.NewDecoder(os.Stdin); messages.Decode(&left) == nil; {
	}
	folder := string(left.Folder)
	if strings.HasPrefix(filepath.Base(folder), folderPrefix) {
		killLeftovers(left.PID, left.Session, markOf(folder))
		if err := removeFolder(folder); err != nil {
			command.Notice("%v; delete %s by hand", err, folder)
			os.Exit(1)
		}
	}
	os.Exit(0)
}
