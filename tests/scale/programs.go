package main

import (
	"bufio"
	"embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/clients"
)

//go:embed java python
var sources embed.FS

// program is a client in a process of its own. Its arguments are the bootstrap servers, the topics (both separated by
// commas), the partitions per topic, its id, and the records to send every 100 ms. For each record that it reads, it
// prints "read PARTITION VALUE". A line of input ends its producer; when all records are acknowledged, it prints
// "sent COUNT". It ends with its input, or after an error.
type program struct {
	name    string
	command []string
}

// installPrograms returns the clients of Java and librdkafka.
func installPrograms(cache string) ([]program, error) {
	dir := filepath.Join(cache, "scale")
	if err := errors.Join(os.RemoveAll(dir), os.CopyFS(dir, sources)); err != nil {
		return nil, err
	}
	home, err := apache.Fetch(cache)
	if err != nil {
		return nil, err
	}
	if err := home.Javac(filepath.Join(dir, "java", "Trickle.java"), dir, "-proc:none", "-Xlint:all,-path", "-Werror"); err != nil {
		return nil, err
	}
	python, err := clients.PythonInterpreter(cache)
	return []program{
		{"Java", []string{"java", "-Xmx1G", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dlog4j2.configurationFile=" + filepath.Join(string(home), "config", "tools-log4j2.xml"),
			"-cp", dir + ":" + home.Classpath(), "Trickle"}},
		{"librdkafka", []string{python, filepath.Join(dir, "python", "trickle.py")}},
	}, err
}

func (l *load) startProgram(id int, p program) error {
	cmd := exec.CommandContext(l.ctx, p.command[0], p.command[1:]...)
	cmd.Args = append(cmd.Args, strings.Join(l.seeds, ","), strings.Join(topicNames(), ","), fmt.Sprint(topicPartitions), fmt.Sprint(id), fmt.Sprint(*rate/ticksPerSecond))
	log := &tail{}
	cmd.Stderr = log
	input, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	c := l.clients[id]
	c.name, c.stop = p.name, func() { fmt.Fprintln(input, "stop") }
	if err := cmd.Start(); err != nil {
		return err
	}
	l.running.Go(func() {
		if err := l.readOutput(c, output); err != nil {
			l.cancel(fmt.Errorf("%s: %w", p.name, err))
		}
		err := cmd.Wait()
		l.cancel(fmt.Errorf("%s has ended early: %v\n%s", p.name, err, log.text))
	})
	return nil
}

func (l *load) readOutput(c *client, output io.Reader) error {
	lines := bufio.NewScanner(output)
	for lines.Scan() {
		var partition, producer, n int
		if _, err := fmt.Sscanf(lines.Text(), "read %d %d %d", &partition, &producer, &n); err == nil {
			l.consumed(c, partition, producer, n)
		} else if _, err := fmt.Sscanf(lines.Text(), "sent %d", &n); err == nil {
			l.sentAll(c, n)
		} else {
			return fmt.Errorf("unknown output %q", lines.Text())
		}
	}
	return lines.Err()
}

// tail keeps the end of a program's log. Clients log a line for each partition whose leader has changed.
type tail struct{ text []byte }

func (t *tail) Write(p []byte) (int, error) {
	t.text = append(t.text, p...)
	t.text = t.text[max(0, len(t.text)-4000):]
	return len(p), nil
}
