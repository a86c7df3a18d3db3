package clients

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"github.com/gregorbroker/gregor/tests/rig/apache"
)

// Members controls a process that runs members of consumer groups. It sends commands to the standard
// input of the process, one per line:
//
//	start MEMBER GROUP TOPICS [key=value …]  start a consumer; TOPICS is a list with commas, or a pattern that begins with ^
//	subscribe MEMBER TOPICS                  change the subscription
//	unsubscribe MEMBER
//	commit MEMBER [OFFSET]                   commit the records that were read (kafkajs: commit OFFSET for partition 0)
//	stop MEMBER                              leave the group
//
// A member always reads, and commits after each batch. It reports events on standard output, with the
// time in milliseconds since 1970:
//
//	e TIME MEMBER assigned|revoked TOPIC-PARTITION …
//	e TIME MEMBER records TOPIC-PARTITION FIRST LAST    offsets of records that are read and will be committed
//	e TIME MEMBER uncommitted WHY                       the commit failed: the records of the previous event may be read again
//	e TIME MEMBER did COMMAND MILLISECONDS
//	e TIME MEMBER failed WHY
type Members struct {
	cmd  *exec.Cmd
	in   io.WriteCloser
	done chan struct{}
	mu   sync.Mutex // held while a command is written
}

// StartMembers starts a program that runs members. It calls the function `event` for every line of the
// program's output, on one goroutine.
func StartMembers(cmd *exec.Cmd, event func(line string)) (*Members, error) {
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	m := &Members{cmd: cmd, in: in, done: make(chan struct{})}
	go func() {
		defer close(m.done)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			event(lines.Text())
		}
		_ = cmd.Wait() // the exit code does not matter
	}()
	return m, nil
}

// Tell sends one command.
func (m *Members) Tell(words ...string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, err := fmt.Fprintln(m.in, strings.Join(words, " "))
	return err
}

// Kill ends the process with SIGKILL and waits for it.
func (m *Members) Kill() error {
	err := m.cmd.Process.Kill()
	<-m.done
	return err
}

// Close lets all members leave and waits for the process.
func (m *Members) Close() error {
	err := m.in.Close()
	<-m.done
	return err
}

// JavaMembers returns the command that runs members with the Java client.
func JavaMembers(cache string, h apache.Home, addr string) (*exec.Cmd, error) {
	if _, err := exec.LookPath("javac"); err != nil {
		return nil, Missing{"javac", "the Java client is skipped"}
	}
	dir, err := unpack(cache, "java")
	if err != nil {
		return nil, err
	}
	if err := h.Javac(filepath.Join(dir, "GroupMembers.java"), dir); err != nil {
		return nil, err
	}
	return exec.Command("java", "-Xmx256M", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
		"-Dlog4j2.configurationFile="+filepath.Join(string(h), "config", "tools-log4j2.xml"), "-cp", dir+":"+h.Classpath(), "GroupMembers", addr), nil
}

// LibrdkafkaMembers returns the command that runs members with librdkafka.
func LibrdkafkaMembers(cache, addr string) (*exec.Cmd, error) {
	cs, err := Python(cache)
	if err != nil {
		return nil, err
	}
	if len(cs) == 0 {
		return nil, errors.New("confluent-kafka is not installed")
	}
	dir := filepath.Join(cache, "clients", "python")
	return exec.Command(filepath.Join(dir, "venv", "bin", "python"), filepath.Join(dir, "confluent_members.py"), addr), nil
}

// KafkajsMembers returns the command that runs members with kafkajs.
func KafkajsMembers(cache, addr string) (*exec.Cmd, error) {
	dir, err := NodeModules(cache)
	if err != nil {
		return nil, err
	}
	return exec.Command("node", filepath.Join(dir, "members.js"), addr), nil
}
