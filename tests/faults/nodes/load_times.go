package nodes

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

const (
	timedSegments = 2       // in each partition; more would fill the memory
	timedRecords  = 12      // large ones in each segment. Together they are more than a broker reads under a log's lock
	timedValue    = 100_000 // bytes
)

// timedLog writes segments whose indexes a power cut is likely to shorten. checkSearches judges them.
type timedLog struct {
	*stream
	id       [16]byte
	segments int
	lagging  atomic.Int64 // the offset of a small batch in the last sealed segment, unless retries have doubled records
}

// startTimes seals a large segment in each partition before the first faults. Its timestamps rise, but not with each record.
// A lagging consumer reads it on all replicas, so that they keep its files open.
func startTimes(r *run) (func() error, error) {
	s, err := r.newStreamOf("times", r.replicas(), (timedRecords+3)*timedValue, "segment.ms", ms(time.Minute))
	if err != nil {
		return nil, err
	}
	s.valueBytes = 1 // write replaces the values
	l := &timedLog{stream: s}
	r.calm = append(r.calm, l.sealSegments)
	return l.electPreferredLeaders, r.retry("the id of "+s.topic, func(ctx context.Context) error {
		topics, err := r.metadata(ctx, 0, s.topic)
		if err == nil {
			l.id = topics[0].TopicID
		}
		return err
	})
}

// sealSegments fills the active segments and rolls them. Their first index entries reach the disks, but not the later ones.
func (l *timedLog) sealSegments() error {
	if l.segments == timedSegments {
		return nil
	}
	p := l.newProducer(fmt.Sprint(l.segments), load.AcksAll)
	p.connect(kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer p.cl.Close()
	first := l.r.begin.Add(time.Duration(l.segments-timedSegments) * time.Hour)
	for i := range timedRecords + 2 {
		size := timedValue
		if i < 2 {
			size = 5000 // enough for an index entry
		}
		at := first.Add(time.Duration(1000*i+p.rnd.IntN(1500)) * time.Millisecond)
		if err := l.write(p, size, at); err != nil {
			return err
		}
		if i == 1 {
			if err := l.writeBack(); err != nil {
				return err
			}
		}
	}
	l.lagging.Store(int64(l.segments * (timedRecords + 3)))
	if l.segments++; l.segments == 1 {
		l.r.write(l.lag)
	}
	return l.write(p, 1, first.Add(time.Hour)) // it is newer than segment.ms allows
}

// write sends a record to each partition, and waits for the answers.
func (l *timedLog) write(p *producer, size int, at time.Time) error {
	p.shape = func(r *kgo.Record) { r.Value, r.Timestamp = make([]byte, size), at }
	var answers atomic.Int32
	for partition := range l.parts {
		p.send(int32(partition), func(_ history.Send, err error) {
			l.r.unexpected("the producer of "+l.topic, err)
			answers.Add(1)
		})
	}
	return l.r.await("new records in "+l.topic, func(ctx context.Context) (int, error) {
		err := p.cl.Flush(ctx)
		return len(l.parts) - int(answers.Load()), err
	})
}

// writeBack lets the brokers write their indexes, and then makes the files durable, as a kernel does now and then.
func (l *timedLog) writeBack() (err error) {
	if !l.r.size.on(virtual) { // it would cost seconds
		return nil
	}
	load.Pause(l.r.writing, 3*time.Second)
	for _, id := range l.r.brokers() {
		err = errors.Join(err, l.r.cluster.WithFiles(cluster.Disk{Node: id}, func(fsys vfs.FS, dir string) (err error) {
			for partition := range l.parts {
				folder := fmt.Sprintf("%s/%s-%d", dir, l.topic, partition)
				files, _ := walk(fsys, folder) // the replica may be on another disk
				for _, name := range files {
					err = errors.Join(err, vfs.SyncFile(fsys, name))
				}
				if len(files) > 0 {
					err = errors.Join(err, fsys.SyncDir(folder))
				}
			}
			return err
		}))
	}
	return err
}

// lag reads one batch of the last sealed segments from each broker, again and again.
func (l *timedLog) lag(ctx context.Context) {
	cl := l.r.newClient()
	defer cl.Close()
	l.r.every(ctx, 50*time.Millisecond, func(ctx context.Context) {
		topic := kmsg.FetchRequestTopic{Topic: l.topic, TopicID: l.id}
		for partition := range l.parts {
			part := kmsg.NewFetchRequestTopicPartition()
			part.Partition, part.FetchOffset, part.PartitionMaxBytes = int32(partition), l.lagging.Load(), 6000
			topic.Partitions = append(topic.Partitions, part)
		}
		for _, id := range l.r.brokers() {
			req := kmsg.NewPtrFetchRequest()
			req.Topics, req.MaxBytes, req.SessionEpoch = []kmsg.FetchRequestTopic{topic}, 1<<20, -1
			_, _ = req.RequestWith(ctx, cl.Broker(id)) // the broker may be down, or have no replica
		}
	})
}

// electPreferredLeaders spreads the leaders again, so that the searches reach the brokers that the faults have struck.
func (l *timedLog) electPreferredLeaders() error {
	return l.r.retry("the preferred leaders of "+l.topic, func(ctx context.Context) error {
		topics, err := l.r.metadata(ctx, 0, l.topic)
		if err != nil {
			return err
		}
		var others kadm.TopicsSet
		for _, p := range topics[0].Partitions {
			if p.Leader != p.Replicas[0] {
				others.Add(l.topic, p.Partition)
			}
		}
		if len(others) == 0 {
			return nil
		}
		_, err = l.r.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, others)
		return errors.Join(err, fmt.Errorf("%v have other leaders", others))
	})
}
