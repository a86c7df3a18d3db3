package main

import (
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
)

const (
	appTopic      = "app-numbers"
	appPartitions = 6
)

// application is a program in the folder apps. It has its library's default settings, unless its name says otherwise.
// Its consumer starts at the earliest offset.
type application struct {
	name string
	// start starts the program, and sets appRun.give.
	start func(*appRun)
	// These say what the library does with Apache Kafka too. docs/guide/clients.md names each.
	doubles, loses bool
	// hasTimeouts means that all its clients take the whole file of gregor init, and so leave a dead machine soon.
	hasTimeouts bool
}

// applications runs real applications on an installation.
func (s *suite) applications() {
	for _, app := range []application{
		{name: "sarama/defaults", start: goApp("sarama"), doubles: true, loses: true},
		{name: "sarama/idempotent", start: goApp("sarama", "-idempotent")},
		{name: "kafka-go/defaults", start: goApp("kafkago"), doubles: true, loses: true},
		{name: "kafka-go/acks-all", start: goApp("kafkago", "-acks-all"), doubles: true},
		{name: "kafkajs/defaults", start: kafkaJSApp(), doubles: true},
		{name: "kafkajs/idempotent", start: kafkaJSApp("idempotent"), doubles: true, loses: *against == "apache"},
		{name: "spring", start: (*appRun).startSpring, hasTimeouts: true},
		{name: "librdkafka", start: (*appRun).startLibrdkafka, hasTimeouts: true},
		{name: "connect", start: (*appRun).startConnect, doubles: true},
		{name: "flink/faults", start: (*appRun).startFlink},
	} {
		s.runInstalled(app.name, app.throughFaults)
		if app.hasTimeouts {
			s.runInstalled("long-waits/"+app.name, app.throughLongWaits)
		}
	}
	s.runInstalled("flink/many-checkpoints", flinkWithManyCheckpoints)
	if *against != "apache" {
		s.runInstalled("old-records", readOldRecords)
	}
}

func (s *suite) runInstalled(name string, f func(*installation)) {
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		s.skip("apps/"+name, "cgroups and another user need root on Linux", 1)
		return
	}
	s.run("apps/"+name, func(t *c) { t.onInstallation(f) })
}

func (app application) throughFaults(k *installation) {
	k.createTopic(appTopic, appPartitions)
	r := k.newRun()
	defer r.close()
	app.start(r)
	stopFeeding := r.feed()
	r.goesOn("the start")
	if r.reports {
		// The faults must strike a group that has formed. A consumer whose coordinator falls silent during
		// its JoinGroup waits for max.poll.interval.ms, as docs/guide/clients.md says.
		r.await("the application's consumer to read its first record", func() bool { return r.consumed.count() > 0 })
	}
	r.loseAnswer()
	r.killLeader()
	if app.hasTimeouts {
		r.silenceZone()
	}
	r.restartEach()
	stopFeeding()
	r.await("a result for each record", func() bool { return r.unfinished() == 0 })
	app.judge(r)
}

// judge reads the topic again, and compares it with what the application has reported and what consumers saw.
func (app application) judge(r *appRun) {
	seen := r.committed.numbers()
	acknowledged := r.acknowledged.numbers()
	stored := map[int]int{}
	for _, record := range r.c.committed(appTopic) {
		stored[numberOf(record.Value)]++
	}
	isStored := func(n int) bool { return stored[n] > 0 }
	missing := slices.DeleteFunc(acknowledged, isStored)
	doubled := slices.DeleteFunc(slices.Sorted(maps.Keys(stored)), func(n int) bool { return stored[n] == 1 })
	fmt.Printf("  %d records: %d failed, %d lost, %d doubled\n",
		r.given.Load(), r.failed.count(), len(missing), len(doubled))
	if gone := slices.DeleteFunc(seen, isStored); len(gone) > 0 {
		r.lostData("a consumer has read records that are now missing: %v", gone)
	}
	if stored[-1] > 0 {
		r.lostData("%d records contain no number", stored[-1])
	}
	if len(missing) > 0 && !app.loses {
		r.lostData("acknowledged records are missing: %v", missing)
	}
	if len(doubled) > 0 && !app.doubles {
		r.lostData("records are stored more than once: %v", doubled)
	}
	if r.reports {
		unread := slices.Collect(maps.Keys(stored))
		r.await("the application's consumer to read each stored record", func() bool {
			unread = slices.DeleteFunc(unread, r.consumed.contains)
			return len(unread) == 0
		})
	}
}

// flinkWithManyCheckpoints leaves as many states of producers as a day of a small job, because Flink takes a new
// transactional id for each subtask and checkpoint. No limit may stop it.
func flinkWithManyCheckpoints(k *installation) {
	const transactions, partitions = 400, 400
	k.createTopic(appTopic, partitions)
	r := k.newRun()
	defer r.close()
	r.mayFinish = true
	r.launch(append(r.javaApp("flink", "FlinkApp"), fmt.Sprint(transactions), fmt.Sprint(partitions)))
	for i := 1; i <= transactions; i++ {
		r.await(fmt.Sprintf("transaction %d of %d", i, transactions), func() bool {
			return r.committed.count() >= i*partitions
		})
	}
	k.wantsOnce(appTopic, transactions*partitions)
	states := map[[2]int64]bool{}
	for _, record := range k.committed(appTopic) {
		states[[2]int64{record.ProducerID, int64(record.Partition)}] = true
	}
	fmt.Printf("  %d states of producers\n", len(states))
	if len(states) < transactions*partitions*3/4 { // a late checkpoint joins two transactions
		k.fatalf("Flink has used too few producers for this case")
	}
}
