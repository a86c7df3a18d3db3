package main

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig/clients"
)

// shareGroups runs Kafka's tools for share groups and Kafka's share consumers. Some consumers are
// killed.
func (s *suite) shareGroups() {
	if s.home == "" {
		s.skip("share/tools", "Apache Kafka could not be fetched", 3)
		return
	}
	s.run("share/every-verb", shareVerbs)
	s.run("share/verifiable-and-perf-test", shareTools)
	s.run("share/twenty-consumers-some-killed", twentyShareConsumers)
	s.librdkafkaShareConsumer()
}

// librdkafkaShareConsumer reads with librdkafka's share consumer, which accepts, releases and rejects
// records.
func (s *suite) librdkafkaShareConsumer() {
	const name, topic, records = "share/librdkafka", "share-librdkafka", 1000
	if !s.filter.selects(name) {
		return
	}
	cmd, err := s.pythonProgram("share_consumer.py", s.srv.Addr(), topic, topic, fmt.Sprint(records))
	if missing := (clients.Missing{}); errors.As(err, &missing) {
		s.skip(name, err.Error(), 1)
		return
	}
	s.run(name, func(t *c) {
		t.check(err)
		t.shareTopic(topic, topic, records)
		out, err := t.exec(cmd, "")
		t.check(err)
		t.wants(out, `^accepted=857 released=200 rejected=143$`)
		t.awaitProgress(topic, records)
	})
}

// shareTopic creates a topic with n records in one partition. It configures the given share group to
// read from the beginning of the topic.
func (t *c) shareTopic(topic, group string, n int) {
	t.topic(topic, 1)
	t.number(topic, 1, n)
	t.admin("kafka-configs.sh", "--alter", "--entity-type", "groups", "--entity-name", group, "--add-config", "share.auto.offset.reset=earliest")
}

// shareProgress returns the progress of a share group in partition 0: start is the first offset that
// the group has not finished, and lag is the number of unfinished records. Both results are -1 if the
// group has not read yet.
func (t *c) shareProgress(group string) (start, lag int64) {
	ctx, cancel := limited()
	defer cancel()
	cl := t.kgo()
	defer cl.Close()
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}
	resp, err := cl.Broker(1).Request(ctx, req)
	t.check(err)
	g := resp.(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0]
	if len(g.Topics) == 0 {
		return -1, -1
	}
	return g.Topics[0].Partitions[0].StartOffset, g.Topics[0].Partitions[0].Lag
}

// awaitProgress waits until a share group has finished the records before an offset.
func (t *c) awaitProgress(group string, offset int64) {
	for end := time.Now().Add(waitLimit); ; time.Sleep(50 * time.Millisecond) {
		start, lag := t.shareProgress(group)
		if start >= offset || lag == 0 && start >= 0 {
			return
		}
		if time.Now().After(end) {
			t.fatalf("group %s has finished the records before %d, want %d; its lag is %d", group, start, offset, lag)
		}
	}
}

// shareVerbs uses every verb of kafka-share-groups.sh.
func shareVerbs(t *c) {
	const name = "share-verbs"
	t.shareTopic(name, name, 30)
	member := t.java("ShareMembers", "ShareMembers", t.srv.Addr(), name, name, "1")
	defer member.kill()
	t.awaitProgress(name, 30)
	tool := func(args ...string) string { return t.admin("kafka-share-groups.sh", args...) }
	t.wants(tool("--list", "--state"), `^`+name+` +Stable`)
	t.wants(t.admin("kafka-groups.sh", "--list", "--share"), `^`+name+` +Share +share`)
	t.wants(tool("--describe", "--group", name), `^`+name+` +`+name+` +0 +\d+ +0 *$`)
	t.wants(tool("--describe", "--group", name, "--members", "--verbose"), `^`+name+` +\S+ +/127\.0\.0\.1 +\S+ +.*`+name+`:0`)
	t.wants(tool("--describe", "--group", name, "--state", "--verbose"), `^`+name+` .*Stable`)
	t.wants(tool("--delete", "--group", name), `not empty|GroupNotEmptyException`)
	t.check(member.cmd.Process.Signal(syscall.SIGTERM))
	<-member.done // the program has left the group
	t.soon(func() {
		t.wants(tool("--reset-offsets", "--group", name, "--all-topics", "--to-datetime", "2000-01-01T00:00:00.000", "--dry-run"), name+` +0 +0 *$`)
	})
	t.wants(tool("--reset-offsets", "--group", name, "--topic", name, "--to-earliest", "--execute"), name+` +0 +0 *$`)
	if start, lag := t.shareProgress(name); start != 0 || lag != 30 {
		t.fatalf("after the reset to the start: %d, lag %d", start, lag)
	}
	t.wants(tool("--delete-offsets", "--group", name, "--topic", name), name)
	if start, _ := t.shareProgress(name); start != -1 {
		t.fatalf("after the deletion of its offsets, the group begins at %d", start)
	}
	t.wants(tool("--delete", "--group", name), `successful`)
}

// shareTools runs kafka-verifiable-share-consumer.sh and kafka-share-consumer-perf-test.sh, which read
// as members of a share group.
func shareTools(t *c) {
	t.shareTopic("share-tools", "share-verifiable", 1000)
	out := t.admin("kafka-verifiable-share-consumer.sh", "--topic", "share-tools", "--group-id", "share-verifiable", "--max-messages", "1000", "--acknowledgement-mode", "sync")
	t.wants(out, `"name":"offsets_acknowledged"`, `"name":"shutdown_complete"`)
	t.wantsNot(out, `"success":false`)
	t.awaitProgress("share-verifiable", 1000)
	t.admin("kafka-configs.sh", "--alter", "--entity-type", "groups", "--entity-name", "share-perf", "--add-config", "share.auto.offset.reset=earliest")
	t.wants(t.admin("kafka-share-consumer-perf-test.sh", "--topic", "share-tools", "--group", "share-perf", "--num-records", "1000", "--threads", "2"),
		`^\d{4}-.*, 1\d{3}, `)
}

// twentyShareConsumers lets 20 consumers read one partition. Ten of them are killed, and the other ten
// must get the records of the killed consumers. Consumers also release records and renew locks.
func twentyShareConsumers(t *c) {
	const name, records = "share-twenty", 2000
	t.shareTopic(name, name, records)
	var list []*program
	for range 4 {
		p := t.java("ShareMembers", "ShareMembers", t.srv.Addr(), name, name, "5")
		defer func() { _ = p.cmd.Process.Kill() }()
		list = append(list, p)
	}
	t.awaitProgress(name, records/10)
	for _, p := range list[:2] {
		t.check(p.cmd.Process.Kill())
	}
	t.awaitProgress(name, records)
	accepted := map[string]bool{}
	for i, p := range list {
		if i >= 2 {
			t.check(p.cmd.Process.Signal(syscall.SIGTERM))
		}
		<-p.done
		for line := range strings.Lines(p.out.String()) {
			accepted[strings.TrimSpace(line)] = true
		}
	}
	for i := range records {
		if !accepted[fmt.Sprintf("0-%d", i)] {
			t.fatalf("no consumer has accepted record %d", i)
		}
	}
}
