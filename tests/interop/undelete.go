package main

import (
	"path/filepath"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// deletedTopics starts Apache Kafka on a folder with one topic that has returned and one that waits.
func deletedTopics(t *c) {
	k := t.cluster()
	defer k.end()
	s := k.add(t.ours, node.Place{ID: 1})
	t.srv = s
	for _, name := range []string{"returned", "waits"} {
		t.topic(name, 1)
		t.fill(name, 0, 10, time.Now())
	}
	t.mustRun("topic delete returned waits")
	t.mustRun("topic undelete returned --execute")
	t.mustRun("config set topic returned gregor.deletion.protection=true")
	for _, run := range []struct {
		software node.Software
		reason   string
	}{{t.home.Light(), "brokers are Apache Kafka"}, {t.ours, "no such deleted topic|has no log"}} {
		k.stop(s)
		s.Become(run.software)
		t.check(s.Start("log.segment.delete.delay.ms=0", "log.initial.task.delay.ms=5000"))
		k.wantRecords("returned", 10)
		k.await("the folder of the deleted topic to be removed", func() bool {
			left, _ := filepath.Glob(filepath.Join(s.LogDir(), "waits-*"))
			return len(left) == 0
		})
		out, err := t.ourCommand("topic undelete waits --execute")
		if err == nil {
			t.fatalf("%s: the topic has returned without its records:\n%s", s.Name(), out)
		}
		t.wants(out, run.reason)
	}
}
