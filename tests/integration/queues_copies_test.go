//go:build synctests

package integration

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/share"
)

// queueSite is a cluster in which the queue "workers" reads the topic "jobs".
type queueSite struct {
	*orderCluster
	commands *site
}

// withLetters includes an option, so that members acquire no transaction markers.
const withLetters = "--order key --dead-letter-topic dlq.jobs"

func startQueueSite(t *testing.T, flags string) *queueSite {
	s := &site{backedUp: startBackedUp(t, t.TempDir(), rig.Options{Topics: []rig.Topic{{Name: "jobs", Partitions: 1}}})}
	s.run("share create workers jobs "+flags, 0, `created`)
	return queueIn(s)
}

// queueIn connects new clients, as applications do after a restore or a switch.
func queueIn(s *site) *queueSite {
	q := &queueSite{&orderCluster{Rig: s.Rig, group: "workers", epochs: map[string]int32{}, mode: 1}, s}
	q.Client = q.client()
	q.topic = q.idOf("jobs")
	return q
}

func (q *queueSite) idOf(topic string) [16]byte {
	found, err := admin.FindTopics(q.Ctx, q.Client, topic)
	q.Must(err)
	return found[topic].TopicID
}

func (q *queueSite) run(line string, code int, want string) {
	q.T.Helper()
	q.commands.run(line, code, want)
}

// startOther starts an empty cluster that knows this one and its backup.
func (q *queueSite) startOther() *site {
	return &site{backedUp: startBackedUp(q.T.(*testing.T), q.commands.folder, rig.Options{}), other: q.commands}
}

// reject produces a job that gets an offset, and waits for its dead letter.
func (q *queueSite) reject(key string, offset int64) {
	q.T.Helper()
	q.produce(key)
	q.answer(kgo.AckReject, offset)
}

func (q *queueSite) answer(kind kgo.AckStatus, offsets ...int64) {
	q.T.Helper()
	q.take("x", offsets...)
	q.ack("x", kind, offsets...)
	q.leave("x")
	time.Sleep(time.Second)
}

func (q *queueSite) wantRedriven(flags string, sent, sentBefore int) {
	q.T.Helper()
	q.run("share redrive workers -o json "+flags, 0, fmt.Sprintf(`"complete":true,"sent":%d,"sentBefore":%d,`, sent, sentBefore))
	time.Sleep(time.Second)
}

// noteAsOlderRelease marks the first letter as sent, in the format of the releases without receipts.
func (q *queueSite) noteAsOlderRelease() {
	q.run("topic create dlq.jobs.redriven --config cleanup.policy=compact", 0, ``)
	note := &kgo.Record{Topic: "dlq.jobs.redriven", Key: fmt.Appendf(nil, "%x workers\n0 0", q.idOf("dlq.jobs")), Value: make([]byte, 1024)}
	note.Value[0] = 1
	q.Must(q.Client.ProduceSync(q.Ctx, note).FirstErr())
	time.Sleep(time.Second)
}

// acceptInTransaction claims a job, and commits if the claim has succeeded.
func (q *queueSite) acceptInTransaction(offset int64) error {
	const name = "worker"
	cl := q.client(kgo.TransactionalID(name))
	defer cl.Close()
	q.Must(cl.BeginTransaction())
	_, _ = q.Admin.CreateTopic(q.Ctx, 1, 1, nil, "results") // it may exist
	q.Must(cl.ProduceSync(q.Ctx, &kgo.Record{Topic: "results"}).FirstErr())
	id, epoch, err := cl.ProducerID(q.Ctx)
	q.Must(err)
	req := kmsg.TxnOffsetCommitRequest{TransactionalID: name, Group: q.group, ProducerID: id, ProducerEpoch: epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "jobs", TopicID: q.topic,
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Metadata: new(fmt.Sprint("accept:", offset))}}}}}
	resp, err := req.RequestWith(q.Ctx, cl)
	q.Must(err)
	refusal := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	q.Must(cl.EndTransaction(q.Ctx, refusal == nil))
	time.Sleep(time.Second)
	return refusal
}

// queueMove loses or leaves a queue, and returns the queue that takes its place.
type queueMove func(*queueSite) *queueSite

func restoreElsewhere(topics string) queueMove {
	return func(q *queueSite) *queueSite {
		q.run("backup --execute", 0, ``)
		fresh := q.startOther()
		fresh.run("restore --execute "+topics, 0, `restored`)
		return queueIn(fresh)
	}
}

func switchByMirror(topics, promotion string) queueMove {
	return func(q *queueSite) *queueSite {
		standby := q.startOther()
		_, stop := standby.follow(topics)
		time.Sleep(15 * time.Second)
		standby.mirror("promote --execute "+topics+" "+promotion, 0, `promoted`)
		stop()
		return queueIn(standby)
	}
}

var queueMoves = map[string]queueMove{
	"restore of the cluster": restoreElsewhere(""),
	"restore of the topic":   restoreElsewhere("jobs"),
	"offsets only": func(q *queueSite) *queueSite {
		q.run("backup --execute", 0, ``)
		q.run("share delete workers --execute", 0, ``)
		q.run("restore --offsets-only --group workers --execute", 0, `restored`)
		return queueIn(q.commands)
	},
	"replace until": func(q *queueSite) *queueSite {
		q.run("backup --execute", 0, ``)
		good := later()
		q.run("share delete workers --execute", 0, ``)
		q.run("share create workers jobs --from latest", 0, ``)
		q.produce("z")
		q.run("backup --execute", 0, ``)
		q.run("restore jobs --replace --execute --until "+good, 0, `restored`)
		return queueIn(q.commands)
	},
	"planned switch": switchByMirror("", "--source other --fence"),
	"failover":       switchByMirror("", "--failover"),
}

// queuePromises follow the sections of docs/guide/queues.md.
var queuePromises = map[string]struct {
	flags         string
	before, after func(*queueSite)
}{
	"start and lag": {"", func(q *queueSite) {
		q.produce("a")
		q.answer(kgo.AckAccept, 0)
		q.produce("bc")
	}, func(q *queueSite) {
		q.wantLag(2)
		q.answer(kgo.AckAccept, 1, 2)
		q.share("reset workers --to earliest --execute")
		q.take("y", 0, 1, 2)
	}},
	"long jobs": {"--job-timeout 2h", func(q *queueSite) { q.produce("a") }, func(q *queueSite) {
		worker := q.client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
		q.Must(worker.PollRecords(q.Ctx, 1).Err())
		q.nothingFor("y", 45*time.Second)
		q.share("jobs workers -o json", `"deliveries":1`)
	}},
	"order and blocked keys": {"--order key --block-key --delivery-limit 2", func(q *queueSite) { q.produce("aab") }, func(q *queueSite) {
		q.poll("y", 0, 2)
		q.ack("y", kgo.AckAccept, 2)
		q.ack("y", kgo.AckRelease, 0)
		q.poll("y", 0)
		q.ack("y", kgo.AckRelease, 0)
		q.nothingFor("y", 5*time.Second)
		q.share("jobs workers", "0 0 a stopped")
		q.share("skip workers jobs 0 0")
		q.take("y", 1)
	}},
	"retry delay": {"--retry-delay 10s", func(q *queueSite) { q.produce("a") }, func(q *queueSite) {
		q.answer(kgo.AckRelease, 0)
		q.nothingFor("y", 7*time.Second)
		q.take("y", 0)
	}},
	"waiting for a time":  {"--scheduled", func(q *queueSite) { q.produceAt("a", msIn(time.Minute)) }, wantJobAfterAMinute},
	"waiting for a delay": {"--delay 1m", func(q *queueSite) { q.produce("a") }, wantJobAfterAMinute},
	"maximum age": {"--max-age 1h " + withLetters, func(q *queueSite) {
		records := orderRecords("ab")
		records[0].Timestamp = time.Now().Add(-2 * time.Hour)
		q.Must(q.Client.ProduceSync(q.Ctx, records...).FirstErr())
	}, func(q *queueSite) {
		q.take("y", 1)
		q.wantLetters("a", "too-old")
	}},
	"exactly once": {"--exactly-once", func(q *queueSite) {
		q.produce("a")
		q.take("x", 0)
		q.Must(q.acceptInTransaction(0))
		q.leave("x")
		q.produce("b")
	}, func(q *queueSite) {
		q.take("y", 1)
		q.Must(q.acceptInTransaction(1))
		for offset := range int64(2) {
			if err := q.acceptInTransaction(offset); err != kerr.IllegalGeneration {
				q.T.Errorf("a second claim of job %d got %v, want ILLEGAL_GENERATION", offset, err)
			}
		}
	}},
	"finished jobs after a retry": {"--retry-delay 5m --max-retry-delay 5m", func(q *queueSite) {
		q.produce("abc")
		q.take("x", 0, 1, 2)
		q.ack("x", kgo.AckRelease, 0)
		q.ack("x", kgo.AckAccept, 1, 2)
		q.leave("x")
		q.produce("d")
	}, func(q *queueSite) {
		q.poll("y", 3)
		q.ack("y", kgo.AckAccept, 3)
		q.wantLag(1)
		q.share("jobs workers -o json", `"deliveries":1`)
		q.share("retry workers jobs 0 0")
		q.poll("y", 0)
		q.leave("y")
		q.share("reset workers --to earliest --execute")
		q.take("y", 0, 1, 2, 3)
	}},
	"finished jobs after a scheduled one": {"--scheduled", func(q *queueSite) {
		q.produceAt("a", msIn(time.Minute))
		q.produce("bc")
		q.answer(kgo.AckAccept, 1, 2)
	}, func(q *queueSite) {
		q.wantLag(0)
		wantJobAfterAMinute(q)
	}},
	"finished jobs after an unclaimed one": {"--exactly-once --retry-delay 0", func(q *queueSite) {
		q.produce("abc")
		q.take("x", 0, 1, 2)
		q.Must(q.acceptInTransaction(1))
		q.leave("x")
	}, func(q *queueSite) {
		q.take("y", 0, 2)
		if err := q.acceptInTransaction(1); err != kerr.IllegalGeneration {
			q.T.Errorf("a second claim got %v, want ILLEGAL_GENERATION", err)
		}
		q.Must(q.acceptInTransaction(0))
	}},
	"redrive": {withLetters, func(q *queueSite) {
		q.reject("a", 0)
		q.wantRedriven("", 1, 0)
		q.answer(kgo.AckAccept, 0)
		q.reject("b", 1)
		q.reject("c", 2)
		q.wantRedriven("--key b", 1, 0)
	}, func(q *queueSite) {
		q.answer(kgo.AckAccept, 1)
		q.reject("d", 3)
		q.wantRedriven("", 2, 2)
		q.wantRedriven("", 0, 4)
		q.take("y", 2, 3)
	}},
	"redrive by an older release": {withLetters, func(q *queueSite) {
		q.reject("a", 0)
		q.noteAsOlderRelease()
		q.reject("b", 1)
	}, func(q *queueSite) {
		q.wantRedriven("", 1, 1)
		q.take("y", 1)
	}},
}

func wantJobAfterAMinute(q *queueSite) {
	_, _, jobs := q.commands.read("jobs", 0)
	q.nothingFor("y", time.Until(jobs[0].Timestamp.Add(59*time.Second)))
	time.Sleep(2 * time.Second)
	q.poll("y", 0)
}

func TestCopiedQueueKeepsItsPromises(t *testing.T) {
	t.Parallel()
	for name, promise := range queuePromises {
		for way, move := range queueMoves {
			t.Run(name+"/"+way, func(t *testing.T) {
				rig.Run(t, func(t *testing.T) {
					q := startQueueSite(t, promise.flags)
					promise.before(q)
					promise.after(move(q))
				})
			})
		}
	}
}

func TestRestoreUntilGivesANewQueueItsSettings(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, "")
		q.run("share delete workers --execute", 0, ``)
		q.run("backup --execute", 0, ``)
		q.run("share create workers jobs --delay 1m "+withLetters, 0, ``)
		q.produce("a")
		q = restoreElsewhere("jobs --until " + later())(q)
		wantJobAfterAMinute(q)
		q.ack("y", kgo.AckReject, 0)
		q.wantLetters("a", "rejected")
	})
}

func TestBackupSavesNoQueueWithoutItsSettings(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, "--delay 1m")
		q.produce("a")
		q.run("topic create other", 0, ``)
		q.run("backup --execute", 0, ``)
		q.run("share delete workers --execute", 0, ``)
		q.run("backup other --execute", 0, ``) // it takes jobs and its offsets from the first run
		q.run("restore --offsets-only --execute", 0, `restored.*This is run 2-`)
		wantJobAfterAMinute(q)
	})
}

func TestRestoreOfOffsetsAndTheSettingsOfAQueue(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const restore = "restore --offsets-only --group workers "
		q := startQueueSite(t, "--delay 1m --delivery-limit 9 "+withLetters)
		q.run("backup --execute", 0, ``)
		q.run("share create workers jobs --delay 1s --scheduled", 0, ``)
		q.run(restore+"--execute", 0, `exists`)
		q.run(restore+"--replace", 0, `gets the saved settings gregor.share.delivery.delay.ms=60000\.`)
		q.run("config show group workers", 0, `delay.ms +1000\s`)
		q.run(restore+"--replace --execute", 0, ``)
		q.run("config show group workers", 0, `deliver.at.enable +true.*delay.ms +60000\s`)

		q.run("share delete workers --execute", 0, ``)
		q.run("topic delete dlq.jobs", 0, ``)
		q.run(restore+"--execute", 0, `'gregor restore dlq.jobs' brings it back`)

		strict := startBackedUp(t, q.commands.folder, rig.Options{Properties: map[string]string{"group.share.max.delivery.count.limit": "5"}})
		strict.run("restore --execute", 1, `\njobs [^\n]*failed.*group workers: its settings`)
		strict.run("share describe workers", 1, ``)
	})
}

func TestRedriveSendsNoOtherRecordFromTheOffsetOfALetter(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, withLetters+" --copy-records=false")
		q.reject("failed", 0)
		time.Sleep(2 * time.Minute)
		q.run("topic delete jobs --execute", 0, ``)
		q.run("topic create jobs", 0, ``)
		q = queueIn(q.commands)
		q.produce("unrelated")
		q.run("share redrive workers", 1, `0 letters sent.*the record at its offset is newer`)
		q.wantRedriven("--ignore-timestamps", 1, 0)
	})
}

// A restore uses offsets again, so two different jobs can have equal letters.
func TestRedriveTellsANewJobFromADuplicate(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, withLetters+" --copy-records=false")
		q.run("backup --execute", 0, ``)
		q.reject("a", 0)
		q.run("restore jobs --replace --execute", 0, ``)
		q.Must(q.AdvanceClock(time.Hour))
		q = queueIn(q.commands)
		q.Must(q.Client.ProduceSync(q.Ctx, &kgo.Record{Timestamp: time.Now().Add(time.Hour)}).FirstErr())
		q.answer(kgo.AckReject, 0)
		_, _, letters := q.commands.read("dlq.jobs", 0)
		q.Must(q.Client.ProduceSync(q.Ctx, &kgo.Record{Topic: "dlq.jobs", Headers: letters[1].Headers}).FirstErr()) // a real duplicate
		q.run("share redrive workers -o json", 1, `"sent":1,"sentBefore":0,"duplicates":1,"unsendable":1,.*the record at its offset is newer`)
		q.wantRedriven("--skip-unsendable", 0, 1)
	})
}

func TestBackupOfAQueueThatIsCreatedBeforeAnyRequest(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, "")
		backups := *q.commands.backedUp
		var remaining atomic.Int64
		backups.beforeWrite = func() {
			if remaining.Add(-1) == 0 {
				q.run("share create workers jobs --scheduled", 0, ``)
			}
		}
		for n := int64(1); remaining.Swap(n) <= 0; n++ {
			q.run("share delete workers --execute", 0, ``)
			if out, err := q.commands.try(q.Ctx, "restore --offsets-only"); err == nil && !strings.Contains(out, "deliver.at.enable=true") {
				t.Fatalf("created before request %d, the queue has offsets, but no settings:\n%s", n-1, out)
			}
			backups.run("backup --execute", 0, ``)
		}
	})
}

func TestMirrorOfDeadLettersIncludesTheirNotes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for _, promotion := range []string{"--source other --fence", "--failover"} {
			promise := queuePromises["redrive"]
			q := startQueueSite(t, promise.flags)
			promise.before(q)
			promise.after(switchByMirror("jobs dlq.jobs", promotion)(q))
		}
	})
}

// removeStates turns the only run into one of Apache Kafka, or of an older release.
func removeStates(t *testing.T, folder string) {
	paths, err := filepath.Glob(filepath.Join(folder, "gregor-backup", "runs", "*"))
	rig.Must(t, err)
	data, err := os.ReadFile(paths[0])
	rig.Must(t, err)
	unzipped, err := gzip.NewReader(bytes.NewReader(data))
	rig.Must(t, err)
	text, err := io.ReadAll(unzipped)
	rig.Must(t, err)
	var out bytes.Buffer
	zipper := gzip.NewWriter(&out)
	_, err = zipper.Write(regexp.MustCompile(`,"state":"[^"]*"`).ReplaceAll(text, nil))
	rig.Must(t, errors.Join(err, zipper.Close(), os.WriteFile(paths[0], out.Bytes(), 0o600)))
}

// finishSecondJob leaves the start offset at 0.
func (q *queueSite) finishSecondJob() {
	q.take("x", 0, 1)
	q.ack("x", kgo.AckAccept, 1)
	q.leave("x")
}

func TestRestoreFinishesNoJobByALaterState(t *testing.T) {
	for _, line := range []string{"restore jobs --replace --execute --until TIME", "restore jobs --offsets-only --replace --execute --run 1"} {
		runAs(t, line, func(t *testing.T) {
			q := startQueueSite(t, "--retry-delay 0")
			q.produce("ab")
			q.run("backup --execute", 0, ``)
			good := later()
			q.finishSecondJob()
			q.run("backup --execute", 0, ``)
			q.run(strings.Replace(line, "TIME", good, 1), 0, `restored`)
			queueIn(q.commands).take("y", 0, 1)
		})
	}
	runAs(t, "no earlier run has the queue", func(t *testing.T) {
		q := startQueueSite(t, "--retry-delay 0")
		q.produce("ab")
		good := later()
		q.finishSecondJob()
		q.run("backup --execute", 0, ``)
		q.run("restore jobs --replace --execute --until "+good, 0, `Up to 1 later job will run too`)
		queueIn(q.commands).take("y", 0, 1)
	})
}

// So many scheduled jobs need a checkpoint, which only implies the finished jobs between them.
func TestRestoreKeepsTheFinishedJobsOfACheckpoint(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const scheduled = 25_000
		q := startQueueSite(t, "--scheduled")
		q.allowHours()
		q.produceAt(strings.Repeat("-", scheduled/2), msIn(5*time.Minute))
		q.produce("a")
		q.produceAt(strings.Repeat("-", scheduled/2), msIn(5*time.Minute))
		q.produce("b")
		q.answer(kgo.AckAccept, scheduled/2, scheduled+1)
		var tags kmsg.Tags
		tags.Set(deliverystate.StateTag.Number(), share.StateOf(&share.AskStates(q.Ctx, q.Client, q.group)[q.group].Topics[0].Partitions[0]))
		if state, _ := deliverystate.StateTag.Get(&tags); state.Checkpoint.Limit() == 0 {
			t.Fatalf("the state has no checkpoint: %+v", state)
		}
		q = restoreElsewhere("")(q)
		q.allowHours()
		q.wantLag(0)
		q.nothingFor("y", 10*time.Second)
		q.leave("y")
		time.Sleep(5 * time.Minute)
		q.wantLag(scheduled)
		q.take("z", 0)
	})
}

func TestMirrorCopiesAStateWhoseStartOffsetStays(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, "--retry-delay 0")
		q.produce("ab")
		standby := q.startOther()
		_, stop := standby.follow("")
		time.Sleep(15 * time.Second)
		q.finishSecondJob()
		time.Sleep(10 * time.Second) // no thorough round is due
		stop()
		standby.mirror("promote --failover --execute", 0, `promoted`)
		q = queueIn(standby)
		q.poll("y", 0)
		q.nothingFor("y", 10*time.Second)
	})
}

func TestRenamedTopicKeepsItsFinishedJobs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := startQueueSite(t, "--retry-delay 0")
		q.produce("ab")
		q.finishSecondJob()
		q.run("topic rename jobs tasks --execute", 0, ``)
		q.run("share list -o json", 0, `"lag":1,`)
	})
}

// The keys of nine partitions have coordinators on all brokers.
func TestCopiedStateReachesEachCoordinator(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const partitions = 9
		c := startOrder(t, rig.Options{Nodes: 3, Topics: []rig.Topic{{Name: "jobs", Partitions: partitions}}}, "gregor.share.queue", "true")
		c.Client = c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for p := range int32(partitions) {
			c.produceTo(p, 10, always("job"))
		}
		copyState := func(end ids.Offset, s deliverystate.State) error {
			var tags kmsg.Tags
			deliverystate.StateTag.Set(&tags, s)
			copied := extensions.CopiedState{End: end}
			tags.Each(func(_ uint32, value []byte) { copied.State = value })
			var starts []share.Start
			for p := range int32(partitions) {
				starts = append(starts, share.Start{Topic: "jobs", Partition: p, Copied: copied})
			}
			return share.SetStarts(c.Ctx, c.Client, c.group, starts)
		}
		finished := func(first, last ids.Offset) deliverystate.Batch {
			return deliverystate.Batch{First: first, Last: last, DeliveryState: deliverystate.Acknowledged, DeliveryCount: 1}
		}
		c.allowHours()
		if err := copyState(10, deliverystate.State{Batches: []deliverystate.Batch{finished(5, 6), finished(1, 2)}}); !errors.Is(err, kerr.InvalidRequest) {
			t.Errorf("batches out of order: %v", err)
		}
		c.Must(copyState(7, deliverystate.State{Batches: []deliverystate.Batch{finished(1, 9)}}))
		c.wantLag(4 * partitions)

		// A client may name any end, as it may name any start offset. That harms only its queue, and only until a reset.
		const far = math.MaxInt64 - 1
		c.ConfigureGroup(c.group, deliverAtSetting, "true")
		for _, s := range []deliverystate.State{{Batches: []deliverystate.Batch{finished(2, far-1)}}, {Checkpoint: deliverystate.Checkpoint{End: far}}} {
			c.Must(copyState(far, s))
			worker := c.worker()
			c.pollFor(worker, 10*time.Second)
			worker.Close()
			c.share("describe workers")
		}
		c.Must(copyState(7, deliverystate.State{Batches: []deliverystate.Batch{finished(1, 9)}}))
		runs := &jobRuns{c: c}
		runs.start(c.worker(), noTime)
		runs.wait(4 * partitions)
	})
}

func TestRestoreWarnsOfJobsAfterAnUnfinishedOne(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old := startBackedUp(t, t.TempDir(), withTopicT())
		old.run("share create q t", 0, "")
		old.write(old.Client, "a b c")
		old.run("backup --execute", 0, "")
		if out, err := old.try(old.Ctx, "restore t --replace"); err != nil || strings.Contains(out, "later jobs") {
			t.Errorf("want no warning for a backup with states, got %v:\n%s", err, out)
		}
		removeStates(t, old.folder)
		c := startBackedUp(t, old.folder, rig.Options{})
		for _, line := range []string{"restore", "restore --execute"} {
			c.run(line, 0, `Up to 2 later jobs will run too`)
		}
		c.Must(share.SetStarts(c.Ctx, c.Client, "q", []share.Start{{Topic: "t", Start: 3}}))
		for _, line := range []string{"restore", "restore t --offsets-only"} {
			if out, err := c.try(c.Ctx, line); err != nil || strings.Contains(out, "later jobs") {
				t.Errorf("%s: want no warning for a queue that keeps its offsets, got %v:\n%s", line, err, out)
			}
		}
		c.run("restore t --offsets-only --replace", 0, `Up to 2 later jobs will run too`)
	})
}

func TestRestoreKeepsGroupsThatAreNewerThanTheRun(t *testing.T) {
	for _, name := range []string{"whole", "interrupted"} {
		runAs(t, name, func(t *testing.T) {
			c := &site{backedUp: startBackedUp(t, t.TempDir(), withTopicT())}
			c.write(c.Client, "a b c")
			c.deleteBefore(1)
			c.run("backup --execute", 0, ``)
			c.Must(share.SetStarts(c.Ctx, c.Client, "q", []share.Start{{Topic: "t", Start: 3}}))
			c.commit("g", 3)
			if name == "interrupted" {
				ctx, cancel := context.WithCancel(c.Ctx)
				defer cancel()
				c.beforeWrite = func() {
					ends, _ := c.Admin.ListEndOffsets(c.Ctx, "t")
					if end, _ := ends.Lookup("t", 0); end.Offset > 0 && c.setting("t", "gregor.mirror.source") != "" {
						cancel()
					}
				}
				if out, err := c.try(ctx, "restore t --replace --execute"); err == nil {
					t.Fatalf("the restore was not interrupted:\n%s", out)
				}
				c.beforeWrite = nil
			}
			c.run("restore t --replace --execute", 0, `restored`)
			c.wantCommitted("g", 1)
			if topics := share.AskOffsets(c.Ctx, c.Client, "q")["q"].Topics; len(topics) != 1 || topics[0].Partitions[0].StartOffset != 1 {
				t.Fatalf("the queue has %+v, want the log start", topics)
			}
		})
	}
}

func TestANewerQueueStopsARestoreOnlyIfItsWorkersWouldSkipJobs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := &site{backedUp: startBackedUp(t, t.TempDir(), withTopicT())}
		c.write(c.Client, "a")
		c.run("backup --execute", 0, ``)
		c.Must(share.SetStarts(c.Ctx, c.Client, "q", []share.Start{{Topic: "t"}}))
		c.Must(c.NewClient(kgo.ShareGroup("q"), kgo.ConsumeTopics("t")).PollFetches(c.Ctx).Err())
		c.run("restore t --replace --execute", 1, `group q: it has members`)
		c.run("config set group q share.auto.offset.reset=earliest", 0, ``)
		c.run("restore t --replace --execute", 0, `Its reset policy applies`)
	})
}

func TestANewerGroupThatTheUserMayNotChangeDoesNotStopARestore(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Users = []rig.User{{Name: "root", Password: "secret", Super: true}, {Name: "team", Password: "secret"}}
		o.ACLs = []rig.ACL{{User: "team", Operation: "All", Resource: "Topic", Name: "t"},
			{User: "team", Operation: "All", Resource: "Cluster"},
			{User: "team", Operation: "Describe", Resource: "Group", Name: "visible"},
			{User: "team", Operation: "Describe", Resource: "Group", Name: "queue"},
			{User: "team", Operation: "Read", Resource: "Group", Name: "own"}}
		c := &site{backedUp: startBackedUp(t, t.TempDir(), o)}
		c.write(c.Client, "a")
		c.run("backup --execute", 0, ``)
		for _, group := range []string{"hidden", "visible", "own"} {
			c.commit(group, 1)
		}
		c.Must(share.SetStarts(c.Ctx, c.Client, "queue", []share.Start{{Topic: "t"}}))
		c.user = "team"
		c.run("restore t --replace --execute", 0, `visible cannot be moved`)
		c.wantCommitted("own", 0)
	})
}

func TestCreatedQueueSkipsNoJobOfARecreatedTopic(t *testing.T) {
	for name, line := range map[string]string{"worker": "share list", "repeated command": "share create workers jobs"} {
		runAs(t, name, func(t *testing.T) {
			q := startQueueSite(t, "")
			q.run("topic delete jobs", 0, ``)
			q.run("topic create jobs", 0, ``)
			q = queueIn(q.commands)
			q.produce("a")
			q.run(line, 0, ``)
			jobs := q.NewClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs")).PollFetches(q.Ctx)
			if jobs.NumRecords() != 1 {
				t.Fatalf("the worker has got no job: %v", jobs.Err())
			}
		})
	}
}
