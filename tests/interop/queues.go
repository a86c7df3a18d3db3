package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/process/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// queues tests the settings of share groups that Apache Kafka does not have, with unmodified clients.
func (s *suite) queues() {
	cases := []struct {
		name string
		f    func(*c)
	}{
		{"queues/order-and-delay/java", func(t *c) { orderAndDelay(t, "ordered-java", t.javaCommand("QueueOrder")) }},
		{"queues/order-and-delay/python", func(t *c) { orderAndDelay(t, "ordered-python", t.pythonCommand("queue_order.py")) }},
		{"queues/refused-with-an-apache-broker", refusedWithApache},
		{"queues/exactly-once/10000-jobs", func(t *c) { exactlyOnce(t, 10_000, 1) }},
		{"queues/exactly-once/100000-jobs", func(t *c) { exactlyOnce(t, 100_000, 6) }},
		{"queues/backlog", orderedBacklog},
	}
	for _, x := range cases {
		why := ""
		switch {
		case !s.filter.selects(x.name):
			continue
		case *against == "apache":
			why = "Apache Kafka does not have these settings"
		case s.home == "":
			why = "Apache Kafka could not be fetched"
		default:
			if _, err := clients.PythonInterpreter(s.cache); errors.As(err, &clients.Missing{}) {
				why = err.Error()
			}
		}
		if why != "" {
			s.skip(x.name, why, 1)
		} else {
			s.run(x.name, x.f)
		}
	}
}

// javaCommand compiles a class from the folder java, without warnings, and returns the command line that starts it.
func (t *c) javaCommand(class string) []string {
	classes := filepath.Join(t.cache, "interop-java")
	// The manifests of Kafka's jars name files that do not exist, and their annotation processors are not needed.
	t.check(t.home.Javac(filepath.Join(t.root, "tests", "interop", "java", class+".java"), classes, "-Xlint:all,-path", "-proc:none", "-Werror"))
	return []string{"java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-Dlog4j2.configurationFile=" + filepath.Join(string(t.home), "config", "tools-log4j2.xml"), "-cp", classes + ":" + t.home.Classpath(), class}
}

// pythonCommand returns the command line that starts a program from the folder python.
func (t *c) pythonCommand(file string) []string {
	py, err := clients.PythonInterpreter(t.cache)
	t.check(err)
	return []string{py, filepath.Join(t.root, "tests", "interop", "python", file)}
}

// ourCommand runs a command of gregor against t.srv. Blanks separate its arguments.
func (t *c) ourCommand(line string) (string, error) {
	return t.exec(exec.Command(t.gregor(), append(strings.Fields(line), "-b", t.srv.Addr())...), "")
}

func (t *c) mustRun(line string) string {
	out, err := t.ourCommand(line)
	t.check(err)
	return out
}

// orderAndDelay lets two members read keys whose third record fails once. No later record of a key may be accepted
// before it, and it must return only after the delay.
func orderAndDelay(t *c, name string, command []string) {
	const keys, perKey, delay = 5, 8, time.Second
	t.topic(name, 1)
	t.mustRun(fmt.Sprintf("share create %s %s --order key --retry-delay %v", name, name, delay))
	ctx, cancel := limited()
	defer cancel()
	cl := t.kgo(kgo.DefaultProduceTopic(name), kgo.ProducerLinger(0))
	defer cl.Close()
	for i := range keys * perKey { // one batch each, so that a fetch gets only a few records
		t.check(cl.ProduceSync(ctx, kgo.KeyStringRecord(fmt.Sprint("k", i%keys), fmt.Sprint(i/keys))).FirstErr())
	}
	// Both members append to one file before they acknowledge, so it has the order of processing.
	events, err := os.OpenFile(filepath.Join(t.srv.Dir(), name+".txt"), os.O_CREATE|os.O_TRUNC|os.O_WRONLY|os.O_APPEND, 0o600)
	t.check(err)
	defer events.Close()
	for range 2 {
		var stderr strings.Builder
		cmd := exec.Command(command[0], append(command[1:], t.srv.Addr(), name)...)
		cmd.Stdout, cmd.Stderr = events, &stderr
		t.check(cmd.Start())
		defer func() { _ = cmd.Process.Kill(); _ = cmd.Wait(); t.log = append(t.log, clip(stderr.String())) }()
	}
	t.awaitProgress(name, keys*perKey)
	text, err := os.ReadFile(events.Name())
	t.check(err)
	t.log = append(t.log, string(text))
	next, releasedAt := map[string]int{}, map[string]int64{}
	for line := range strings.Lines(string(text)) {
		var key, outcome string
		var value int
		var ms int64
		_, err := fmt.Sscan(line, &key, &value, &outcome, &ms)
		t.check(err)
		switch {
		case outcome == "RELEASE" && value == 2:
			releasedAt[key] = ms
		case outcome == "RELEASE":
		case value != next[key]:
			t.lostData("%s: record %d was accepted when %d was due", key, value, next[key])
		case value == 2 && (releasedAt[key] == 0 || ms-releasedAt[key] < delay.Milliseconds()-1): // the times are rounded
			t.fatalf("%s: record 2 was released at %d ms, and has returned at %d ms", key, releasedAt[key], ms)
		default:
			next[key]++
		}
	}
	for k := range keys {
		if n := next[fmt.Sprint("k", k)]; n != perKey {
			t.lostData("k%d: %d of %d records were accepted", k, n, perKey)
		}
	}
}

// refusedWithApache checks that the settings are refused while a broker of Apache Kafka is registered, and only then.
func refusedWithApache(t *c) {
	k := t.cluster()
	defer k.end()
	k.srv = k.add(k.ours, node.Place{ID: 1})
	k.topic("jobs", 1)
	k.mustRun("share create plain jobs")
	theirs := k.add(k.home.Light(), node.Place{ID: 2, Roles: "broker", Controller: k.srv})
	settings := []string{"--order key", "--exactly-once", "--retry-delay 1s"}
	for _, flag := range settings {
		out, err := k.ourCommand("share create special jobs " + flag)
		if err == nil {
			k.fatalf("%s was accepted", flag)
		}
		k.wants(out, `Apache Kafka`)
	}
	k.wantsNot(k.mustRun("share list"), "special")
	k.mustRun("share create plain jobs --delivery-limit 3")
	k.stop(theirs)
	k.mustRun("cluster unregister 2")
	k.soon(func() { k.mustRun("share create special jobs " + strings.Join(settings, " ")) })
}
