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
	"time"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/clients"
)

//go:embed java python
var sources embed.FS

// program is a process with several producers of one library. They run until its input ends. Its arguments are:
//
//	SEED RATE PARTITIONS IDEMPOTENT TRANSACTIONAL SETTING=VALUE...
//
// IDEMPOTENT and TRANSACTIONAL are the ids of its producers, with commas between them. The records have the values that
// the function payload returns, and each producer numbers them from 1. An idempotent producer sends RATE records per
// second to `topic`. A transactional one writes to txnTopic, and some of its transactions commit the number of their
// first record as the offset of a group (see txnName). The program prints these lines, with times in µs:
//
//	send ID PARTITION N BEGIN END OFFSET          OFFSET is -1 after an error, or noOffset
//	failed ID TEXT                                the error of such a record
//	txn ID N COUNT BEGIN END OUTCOME OPEN OFFSET  COUNT records from N on; OPEN were unanswered at an abort; OFFSET may be -1
//	fatal ID TEXT                                 the program goes on with a new client
//	replaced ID                                   likewise, after a limit of librdkafka that the manual names
//	end
type program struct {
	library string
	cmd     *exec.Cmd
	input   io.Closer
	done    chan struct{} // closed when the program has ended
}

// installPrograms returns the command of each library that the machine can run. home is "" if there is no Java.
func installPrograms(cache string, home apache.Home) (map[string][]string, error) {
	dir := filepath.Join(cache, "chaos")
	if err := unpack(dir); err != nil {
		return nil, err
	}
	commands := map[string][]string{}
	if home != "" {
		if err := home.Javac(filepath.Join(dir, "java", "Produce.java"), dir); err != nil {
			return nil, err
		}
		commands[java] = javaCommand(home, dir)
	}
	python, err := clients.PythonInterpreter(cache)
	if errors.As(err, new(clients.Missing)) {
		return commands, skip("the producers of librdkafka", err)
	}
	commands[librdkafka] = []string{python, filepath.Join(dir, "python", "produce.py")}
	return commands, err
}

// javaCommand has only the jars that a producer needs, because the JVM takes seconds of CPU to search all of them.
func javaCommand(home apache.Home, classes string) []string {
	classpath := []string{classes}
	for _, name := range []string{"kafka-clients", "lz4", "slf4j-api", "log4j-api", "log4j-core", "log4j-slf4j"} {
		jars, _ := filepath.Glob(filepath.Join(home.Libs(), name+"-*.jar")) // the pattern is valid
		classpath = append(classpath, jars...)
	}
	return []string{"java", "-Xmx256M", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dlog4j2.disableJmx=true",
		"-Dlog4j2.configurationFile=" + filepath.Join(string(home), "config", "tools-log4j2.xml"),
		"-cp", strings.Join(classpath, ":"), "Produce"}
}

func unpack(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	return os.CopyFS(dir, sources)
}

func (l *traffic) startPrograms(commands map[string][]string) error {
	rdSettings := l.librdkafkaLogin()
	if *debug != "" {
		rdSettings = append(rdSettings, "debug="+*debug)
	}
	for _, p := range []struct {
		library                   string
		idempotent, transactional int
		settings                  []string
	}{{java, 1, 2, l.javaLogin()}, {librdkafka, 4, 4, rdSettings}} {
		command := commands[p.library]
		if command == nil {
			continue
		}
		var idempotent, transactional []string
		for range p.idempotent {
			idempotent = append(idempotent, fmt.Sprint(l.addProducer(p.library, partitions).id))
		}
		for range p.transactional {
			transactional = append(transactional, fmt.Sprint(l.addTransactional(p.library).id))
		}
		cmd := exec.Command(command[0], command[1:]...)
		cmd.Args = append(cmd.Args, fmt.Sprint(*seed>>1), fmt.Sprint(*rate), fmt.Sprint(partitions),
			strings.Join(idempotent, ","), strings.Join(transactional, ","), "bootstrap.servers="+strings.Join(l.relayed(), ","))
		cmd.Args = append(cmd.Args, p.settings...)
		if err := l.startProgram(p.library, cmd); err != nil {
			return err
		}
		if err := l.goOn(healing); err != nil { // on a busy machine, a JVM needs minutes to start beside the other load
			return err
		}
	}
	return nil
}

func (l *traffic) startProgram(library string, cmd *exec.Cmd) error {
	input, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(l.dir, library+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		return err
	}
	p := &program{library: library, cmd: cmd, input: input, done: make(chan struct{})}
	l.programs = append(l.programs, p)
	go func() {
		err := l.read(output)
		if err != nil {
			_ = cmd.Process.Kill() // it would wait for a reader of its output
		}
		if err = errors.Join(err, cmd.Wait()); err != nil {
			text, _ := os.ReadFile(log.Name())
			l.fail(fmt.Errorf("the producers of %s: %w\n%s", library, err, text[max(0, len(text)-2000):]))
		}
		close(p.done)
	}()
	return nil
}

// killPrograms ends the programs that still run. Without brokers, they would retry for minutes.
func (l *traffic) killPrograms() {
	for _, p := range l.programs {
		_ = p.cmd.Process.Kill() // it fails if the program has ended
	}
}

// read adds the output of a program to the history.
func (l *traffic) read(output io.Reader) error {
	lines := bufio.NewScanner(output)
	for lines.Scan() {
		if lines.Text() == "end" {
			return nil
		}
		if err := l.readLine(lines.Text()); err != nil {
			return fmt.Errorf("the line %q: %w", lines.Text(), err)
		}
	}
	return errors.Join(lines.Err(), errors.New("the output ended early"))
}

func (l *traffic) readLine(line string) error {
	kind, fields, _ := strings.Cut(line, " ")
	switch kind {
	case "send":
		return l.readSend(fields)
	case "failed":
		return l.readFailure(fields)
	case "txn":
		return l.readTransaction(fields)
	case "fatal":
		return l.readFatal(fields)
	case "replaced":
		return l.readReplaced(fields)
	}
	return errors.New("unknown kind")
}

// noOffset stands for an acknowledgement without an offset, as when librdkafka concludes it from that of a later batch.
const noOffset = -2

func (l *traffic) readSend(fields string) error {
	var partition int
	var s history.Send
	if _, err := fmt.Sscan(fields, &s.Producer, &partition, &s.N, &s.Invoked, &s.Completed, &s.Offset); err != nil {
		return err
	}
	if s.Offset >= 0 || s.Offset == noOffset {
		s.Outcome = history.OK
	}
	s.Content = seen(0, s.Invoked/1000, nil, []byte(payload(s.Value)), nil).Content
	l.addSend(partition, s)
	return nil
}

func (l *traffic) readFailure(fields string) error {
	var id int32
	_, err := fmt.Sscan(fields, &id)
	if _, text, _ := strings.Cut(fields, " "); err == nil {
		l.sendFailed(id, text)
	}
	return err
}

// outcomes are the words for the outcomes of transactions. A transaction is "aborted" if the client confirmed an abort,
// or was never asked for a commit.
var outcomes = map[string]history.Outcome{"committed": history.OK, "aborted": history.Failed, "unknown": history.Unknown}

func (l *traffic) readTransaction(fields string) error {
	var t transaction
	var first, count int64
	var word string
	if _, err := fmt.Sscan(fields, &t.producer, &first, &count, &t.invoked, &t.completed, &word, &t.open, &t.offset); err != nil {
		return err
	}
	var known bool
	if t.Outcome, known = outcomes[word]; !known {
		return errors.New("unknown outcome")
	}
	for i := range count {
		t.Values = append(t.Values, history.Value{Producer: t.producer, N: first + i})
	}
	l.addTransaction(t)
	return nil
}

func (l *traffic) readReplaced(fields string) error {
	var id int
	if _, err := fmt.Sscan(fields, &id); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.producers[id-1].replaced++
	l.note("replaced", time.Now().UnixMicro(), id)
	return nil
}

// readFatal reports a violation, because no two clients have the same transactional id at the same time.
func (l *traffic) readFatal(fields string) error {
	var id int
	if _, err := fmt.Sscan(fields, &id); err != nil {
		return err
	}
	_, text, _ := strings.Cut(fields, " ")
	l.mu.Lock()
	p := l.producers[id-1]
	p.fatal++
	fault := l.faultAt(time.Now().UnixMicro())
	l.mu.Unlock()
	l.violate("fatal-error: %v: %s (%s)", p, text, fault)
	return nil
}
