//go:build synctests

package integration

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

func (q *queueSite) wantEnd(topic string, want int64) {
	q.T.Helper()
	ends, err := q.Admin.ListEndOffsets(q.Ctx, topic)
	if q.Must(err); ends[topic][0].Offset != want {
		q.T.Errorf("%s ends at %d, want %d", topic, ends[topic][0].Offset, want)
	}
}

func TestRedriveReachesOnlyItsQueueInTheOrderOfTheKeys(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, withLetters)
		q.produce("ab")
		q.answer(kgo.AckReject, 0, 1)
		q.produce("aa")
		q.take("x", 2)
		q.wantRedriven("", 2, 0)
		q.wantEnd("jobs", 4)
		q.take("y", 1) // a later job with the first one's key is running
		q.ack("x", kgo.AckAccept, 2)
		q.take("x", 0)
		q.ack("x", kgo.AckReject, 0)
		q.take("x", 3)
		time.Sleep(time.Second)
		q.wantRedriven("", 1, 2) // a second failure is no duplicate
	})
}

func TestRedriveSurvivesAnElection(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := &site{backedUp: startBackedUp(t, t.TempDir(), rig.Options{Nodes: 3, Topics: []rig.Topic{{Name: "jobs", Partitions: 1, Replicas: 3}}})}
		s.run("share create workers jobs --dead-letter-topic dlq.jobs", 0, `created`)
		q := queueIn(s)
		q.reject("a", 0)
		q.produce("bc")
		q.answer(kgo.AckAccept, 1, 2)
		q.wantRedriven("", 1, 0)
		q.wantLag(1)
		old := q.LeaderOf("jobs", 0)
		q.killLeader()
		q.Restart(old)
		q.Until("the preferred replica leads again", func() bool { return q.LeaderOf("jobs", 0) == old })
		q.wantRedriven("", 0, 1)
		q.take("y", 0)
		q.nothingFor("z", 5*time.Second)
	})
}

func TestRedriveFollowsRenames(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, withLetters)
		q.produce("ab")
		q.answer(kgo.AckReject, 0, 1)
		q.wantRedriven("--key a", 1, 0)
		q.answer(kgo.AckAccept, 0)
		q.run("topic rename jobs renamed --execute", 0, ``)
		q.run("topic rename dlq.jobs dlq.renamed --execute", 0, ``)
		q.run("topic create jobs", 0, ``)
		q.run("share create workers jobs --dead-letter-topic dlq.renamed", 0, ``)
		q.run("share redrive workers", 0, `renamed +0 +1 +1 `)
		q.wantEnd("jobs", 0)
		q.take("y", 1)

		q.leave("y")
		q.run("share remove-topic workers renamed --execute", 0, ``)
		q.run("share redrive workers --execute", 1, `the group does not read this partition`)
		q.wantEnd("jobs", 0)
	})
}

func TestRedriveAsksBeforeItAppendsCopies(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, withLetters)
		q.run("share create warehouse jobs", 0, ``)
		q.produce("abc")
		q.answer(kgo.AckReject, 0, 1, 2)
		q.deleteBefore(1)
		q.run("share redrive workers", 1, `(?s)no longer has 1 job.*including warehouse.*add --execute`)
		q.wantLag(0)
		q.wantRedriven("--originals-only --skip-unsendable", 2, 0)
		q.wantEnd("jobs", 3)

		q.deleteBefore(2) // before a worker has got the returned job
		q.answer(kgo.AckAccept, 2)
		q.wantRedriven("--execute", 2, 1)
		q.wantRedriven("", 0, 3)
		q.take("y", 3, 4)
	})
}

// The records at the letters' offsets are other jobs.
func TestRedriveIntoATopicThatWasCreatedAgain(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, withLetters)
		q.reject("a", 0)
		q.run("topic delete jobs --execute", 0, ``)
		q.run("topic create jobs", 0, ``)
		q.run("share create workers jobs", 0, ``)
		q = queueIn(q.commands)
		q.produce("z")
		q.answer(kgo.AckAccept, 0)
		q.run("share redrive workers", 1, `from an earlier topic of this name`)
		q.wantRedriven("--execute", 1, 0)
		q.take("y", 1)
	})
}

func TestAgeOfAJobCountsFromItsRedrive(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, "--max-age 1h --retry-delay 0 "+withLetters)
		records := orderRecords("ab")
		for _, r := range records {
			r.Timestamp = time.Now().Add(-2 * time.Hour)
		}
		q.Must(q.Client.ProduceSync(q.Ctx, records...).FirstErr())
		q.nothingFor("x", 2*time.Second)
		q.leave("x")
		q.wantRedriven("", 2, 0)
		q.answer(kgo.AckRelease, 0, 1)
		q.take("x", 0, 1)
		q.ack("x", kgo.AckRelease, 0, 1)
		q.Must(q.AdvanceClock(2 * time.Hour))
		q.Until("the jobs expire again", func() bool {
			q.nothingFor("x", 10*time.Second)
			_, end, _ := q.commands.read("dlq.jobs", 0)
			return end == 4
		})
	})
}

func TestRedriveReturnsTheJobsThatAWorkersGroupHasDropped(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := queueIn(&site{backedUp: startBackedUp(t, t.TempDir(), rig.Options{Topics: []rig.Topic{{Name: "jobs", Partitions: 1}}})})
		q.run("config set group workers share.auto.offset.reset=earliest", 0, ``)
		q.produceTo(0, 200, func(i int) string { return fmt.Sprint(i) })
		work := func(kind kgo.AckStatus) (deliveries int) {
			worker := q.worker()
			defer worker.Close()
			for jobs := q.pollFor(worker, 10*time.Second); len(jobs) > 0; jobs = q.pollFor(worker, 10*time.Second) {
				worker.MarkAcks(kind, jobs...)
				q.Must(worker.FlushAcks(q.Ctx))
				deliveries += len(jobs)
			}
			return deliveries
		}
		if n := work(kgo.AckRelease); n != 5*200 {
			t.Errorf("%d deliveries, want five for each job", n)
		}
		q.restartOnlyNode()
		time.Sleep(time.Second) // the coordinators load
		q.wantDoctor("dropped jobs without a dead letter (200 failed)")
		q.deleteBefore(10)
		q.run("share redrive workers -n 40", 0, `40 dropped jobs sent`)
		q.run("share redrive workers", 0, `150 dropped jobs sent`)
		q.run("share redrive workers", 0, ` 0 dropped jobs sent`)
		if n := work(kgo.AckAccept); n != 190 {
			t.Errorf("%d jobs are back, want 190", n)
		}
		q.wantDoctor("")
	})
}

func TestLettersAreReportedUntilTheyAreRedrivenOrDeleted(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		s := &site{backedUp: startBackedUp(t, t.TempDir(), rig.Options{Topics: []rig.Topic{{Name: "jobs", Partitions: 1}},
			Properties: withMetrics().Properties})}
		s.run("share create workers jobs --retry-delay 0 --delivery-limit 2 --dead-letter-topic dlq.jobs", 0, `created`)
		q := queueIn(s)
		fail := func(offset int64) {
			q.answer(kgo.AckRelease, offset)
			q.answer(kgo.AckRelease, offset)
		}
		const gauge = `gregor_sharegroup_dead_letters_unsent{partition="0",sharegroup="workers",topic="jobs"} `
		q.produce("a")
		fail(0)
		q.produce("b")
		fail(1)
		q.restartOnlyNode()
		time.Sleep(time.Second) // the coordinators load
		q.wantDoctor("2 dead letters wait in dlq.jobs")
		q.wantMetrics(gauge + "2")
		q.wantRedriven("-n 1", 1, 0)
		q.answer(kgo.AckAccept, 0)
		q.wantDoctor("1 dead letter waits")
		q.wantRedriven("", 1, 1)
		q.wantDoctor("")
		fail(1)
		q.wantDoctor("1 dead letter waits")
		q.run("topic empty dlq.jobs --execute", 0, ``)
		q.wantDoctor("")
	})
}

// noteReceipt marks a letter as sent, in the format of the last release that wrote notes.
func (q *queueSite) noteReceipt(letter *kgo.Record, job int64) {
	var identity []byte
	for _, n := range []int64{0, letter.Offset, letter.Timestamp.UnixMilli(), 0, job} {
		identity = binary.BigEndian.AppendUint64(identity, uint64(n))
	}
	fingerprint := sha256.Sum256(append(identity, "jobs"...))
	value := append(append(fingerprint[:8:8], q.topic[:8]...), make([]byte, 16)...)
	q.Must(q.Client.ProduceSync(q.Ctx, &kgo.Record{Topic: "dlq.jobs.redriven", Key: []byte("receipts workers\n0 0 00"), Value: value}).FirstErr())
}

func TestRedriveTakesOverTheNotesOfEarlierReleases(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, withLetters)
		q.produce("abc")
		q.answer(kgo.AckReject, 0, 1, 2)
		q.noteAsOlderRelease()
		_, _, letters := q.commands.read("dlq.jobs", 0)
		q.noteReceipt(letters[1], 1)
		q.run("topic describe dlq.jobs.redriven", 0, `dead letters`) // so it is not listed as unused
		q.wantRedriven("", 1, 2)
		q.run("topic delete dlq.jobs.redriven --execute", 0, ``)
		q.wantRedriven("", 0, 3)
		q.take("y", 2)
	})
}

func TestRedriveSendsNewLettersAtMarkedOffsets(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, withLetters)
		q.reject("a", 0)
		q.run("backup --execute", 0, ``)
		q.reject("b", 1)
		q.wantRedriven("", 2, 0)
		q.answer(kgo.AckAccept, 0, 1)
		q.run("restore dlq.jobs --replace --execute", 0, ``)
		q.reject("c", 2)
		q.wantRedriven("", 1, 1)
		q.take("y", 2)
	})
}

func TestRedrivenJobsAreAcceptedExactlyOnce(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, "--exactly-once --dead-letter-topic dlq.jobs")
		q.reject("a", 0)
		q.produce("b")
		q.take("x", 1)
		q.Must(q.acceptInTransaction(1))
		q.wantRedriven("", 1, 0)
		q.restartOnlyNode()
		time.Sleep(time.Second) // the coordinators load
		q.take("y", 0)
		q.Must(q.acceptInTransaction(0))
		for offset := range int64(2) {
			if q.acceptInTransaction(offset) == nil {
				t.Errorf("job %d is accepted twice", offset)
			}
		}
		q.wantLag(0)
	})
}

func TestMirrorOfAPatternCopiesTheDefaultLetterTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, "")
		q.run("topic create other", 0, ``)
		q.run("share create others other", 0, ``)
		q.reject("a", 0)
		q = switchByMirror("--match job.*", "--source other")(q)
		q.wantRedriven("", 1, 0)
		q.take("y", 0)
		q.run("topic describe dlq.queue.others", 1, ``)
	})
}

// No worker runs, so no fetch notices the deletion.
func TestJobThatIsDeletedAfterItsRedriveIsReported(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, withLetters)
		q.produce("ab")
		q.answer(kgo.AckReject, 0, 1)
		q.wantRedriven("", 2, 0)
		q.answer(kgo.AckAccept, 0, 1)
		q.reject("c", 2)
		q.wantRedriven("", 1, 2)
		q.deleteBefore(3)
		q.wantDoctor("1 dead letter waits")
		q.wantRedriven("--execute", 1, 2)
		q.answer(kgo.AckAccept, 3)
		q.wantRedriven("", 0, 3)
	})
}

// writeOldLetter writes a letter without ids, as Apache Kafka does.
func (q *queueSite) writeOldLetter(topic string, job int) *kgo.Record {
	letter := &kgo.Record{Topic: topic}
	for _, h := range [][2]string{{"topic", "jobs"}, {"partition", "0"}, {"offset", fmt.Sprint(job)}, {"group", q.group}} {
		letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: "__dlq.errors." + h[0], Value: []byte(h[1])})
	}
	q.Must(q.Client.ProduceSync(q.Ctx, letter).FirstErr())
	return letter
}

func TestRedriveOfLettersWithoutIDs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, withLetters)
		q.produce("abc")
		q.answer(kgo.AckAccept, 0, 1, 2)
		q.run("topic create dlq.former", 0, ``)
		q.run("topic create dlq.jobs.redriven --config cleanup.policy=compact", 0, ``)
		q.writeOldLetter("dlq.former", 0)
		q.writeOldLetter("dlq.jobs", 1)
		q.noteReceipt(q.writeOldLetter("dlq.jobs", 2), 2)
		q.run("topic rename dlq.jobs dlq.queue.workers --execute", 0, ``) // its notes keep their name
		q.run("share create workers jobs --dead-letter-topic dlq.queue.workers", 0, ``)
		q.wantRedriven("", 1, 1)
		q.wantRedriven("--dead-letter-topic dlq.former", 1, 0)
		q.answer(kgo.AckAccept, 0, 1)
		restoreElsewhere("jobs")(q).wantRedriven("", 0, 2)
	})
}
