// Package careless contains applications with the usual mistakes, for the tests of doctor and for benchmarks.
package careless

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/gregorbroker/gregor/internal/sleep"
)

// Topic must exist.
const Topic = "careless"

// Mistake is what an application does again and again. The application counts its steps from 1.
type Mistake func(ctx context.Context, a *Application, step int64) error

// Application is one instance of an application.
type Application struct {
	Name    string // the client id, and the beginning of its groups
	Options []kgo.Opt
	Client  *kgo.Client // set by Repeat
	group   string
}

var numbers atomic.Int64

// numbered returns the application's name with a new number.
func (a *Application) numbered() string { return fmt.Sprint(a.Name, "-", numbers.Add(1)) }

// Repeat makes a mistake until ctx ends, at most once per interval. The application ignores the errors of its steps.
func (a Application) Repeat(ctx context.Context, mistake Mistake, interval time.Duration) error {
	return a.withClient(func(cl *kgo.Client) error {
		a.Client, a.group = cl, a.numbered()
		for step := int64(1); ctx.Err() == nil; step++ {
			began := time.Now()
			_ = mistake(ctx, &a, step)
			sleep.For(ctx, interval-time.Since(began))
		}
		return nil
	})
}

func (a *Application) withClient(use func(*kgo.Client) error, more ...kgo.Opt) error {
	own := []kgo.Opt{kgo.ClientID(a.Name), kgo.DefaultProduceTopic(Topic), kgo.ProducerLinger(0), kgo.DisableClientMetrics(),
		kgo.ProducerBatchCompression(kgo.NoCompression())}
	cl, err := kgo.NewClient(slices.Concat(own, a.Options, more)...)
	if err != nil {
		return err
	}
	defer cl.Close()
	return use(cl)
}

func (a *Application) produceOnce(ctx context.Context, option kgo.Opt) error {
	return a.withClient(func(cl *kgo.Client) error { return cl.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr() }, option)
}

// NewProducer writes a record with a new idempotent producer. Its client id has a new number, as in Java.
func NewProducer(ctx context.Context, a *Application, _ int64) error {
	return a.produceOnce(ctx, kgo.ClientID(a.numbered()))
}

// NewConnection writes a record with a new client that is not idempotent.
func NewConnection(ctx context.Context, a *Application, _ int64) error {
	return a.produceOnce(ctx, kgo.DisableIdempotentWrite())
}

// Write writes a record of a size, whatever the application's quota is.
func Write(bytes int) Mistake {
	value := make([]byte, bytes)
	return func(ctx context.Context, a *Application, _ int64) error {
		return a.Client.ProduceSync(ctx, kgo.SliceRecord(value)).FirstErr()
	}
}

// CommitAfter commits an offset that advances by some records each time.
func CommitAfter(records int64) Mistake {
	return func(ctx context.Context, a *Application, step int64) error {
		return a.commit(ctx, a.group, step*records)
	}
}

// NewGroup commits an offset for a group that is never used again.
func NewGroup(ctx context.Context, a *Application, _ int64) error {
	return a.commit(ctx, a.numbered(), 0)
}

func (a *Application) commit(ctx context.Context, group string, offset int64) error {
	var offsets kadm.Offsets
	offsets.AddOffset(Topic, 0, offset, -1)
	return kadm.NewClient(a.Client).CommitAllOffsets(ctx, group, offsets)
}

// NewMember joins a group with a new consumer, and leaves when it has its partitions.
func NewMember(ctx context.Context, a *Application, _ int64) error {
	ctx, assigned := context.WithCancel(ctx)
	defer assigned()
	return a.withClient(func(*kgo.Client) error {
		<-ctx.Done()
		return nil
	}, kgo.ConsumerGroup(a.Name), kgo.ConsumeTopics(Topic),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { assigned() }))
}

// ListTopics asks for the metadata of all topics.
func ListTopics(ctx context.Context, a *Application, _ int64) error {
	_, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, a.Client.SeedBrokers()[0])
	return err
}

// WrongPassword tries to log in.
func WrongPassword(login sasl.Mechanism) Mistake {
	return func(ctx context.Context, a *Application, _ int64) error {
		return a.withClient(func(cl *kgo.Client) error { return cl.Ping(ctx) }, kgo.SASL(login))
	}
}
