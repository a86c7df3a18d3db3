package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// sites are two new clusters of one gregor node each, and the process that copies between them.
type sites struct {
	*bench
	source, destination site
	// remote is the source's address for the copier, which runs beside the destination.
	remote string
	proxy  net.Listener
	copier *exec.Cmd
	ended  chan struct{} // is closed when the copier has ended
}

type site struct {
	*node.Server
	admin *kadm.Client
}

// onSites returns a measurement whose copier reaches the source with an additional round trip.
func onSites(roundTrip time.Duration, measure func(context.Context, *sites, node.Software) (figures, error)) func(*bench, node.Software) (figures, error) {
	return func(b *bench, sw node.Software) (figures, error) {
		s := &sites{bench: b}
		defer s.close()
		if err := s.start(roundTrip); err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
		defer cancel()
		return measure(ctx, s, sw)
	}
}

func (s *sites) start(roundTrip time.Duration) (err error) {
	if s.source.Server, err = node.New(node.Gregor(s.gregor), nil); err != nil {
		return err
	}
	overrides, err := s.delaySource(roundTrip)
	if err != nil {
		return err
	}
	if err := s.source.start(overrides...); err != nil {
		return err
	}
	return s.startDestination()
}

func (s *sites) startDestination() (err error) {
	sw := node.Gregor(s.gregor)
	format := sw.Format
	sw.Format = func(config, _ string, args ...string) *exec.Cmd {
		return format(config, "bWlycm9yLWJlbmNobWFyaw", args...) // a mirror refuses two clusters with the same id
	}
	if s.destination.Server, err = node.New(sw, nil); err != nil {
		return err
	}
	return s.destination.start()
}

// delaySource sets s.remote, and returns the properties that give the source a listener behind a proxy.
func (s *sites) delaySource(roundTrip time.Duration) ([]string, error) {
	if roundTrip == 0 {
		s.remote = s.source.Addr()
		return nil, nil
	}
	ports, err := node.FreePorts(1)
	if err != nil {
		return nil, err
	}
	if s.proxy, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		return nil, err
	}
	s.remote = s.proxy.Addr().String()
	behind := fmt.Sprint("127.0.0.1:", ports[0])
	loopback.StartRelay(s.proxy, behind, roundTrip/2)
	listeners := fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://%s,REMOTE://", s.source.Addr(), s.source.Controller())
	return []string{listeners + behind, "advertised." + listeners + s.remote,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,REMOTE:PLAINTEXT"}, nil
}

func (s *site) start(overrides ...string) (err error) {
	if err := s.Start(overrides...); err != nil {
		return err
	}
	s.admin, err = kadm.NewOptClient(kgo.SeedBrokers(s.Addr()), kgo.MetadataMinAge(10*time.Millisecond))
	return err
}

func (s *sites) close() {
	if s.ended != nil {
		_ = s.copier.Process.Kill() // it fails if the process has ended
		<-s.ended
	}
	if s.proxy != nil {
		s.proxy.Close()
	}
	for _, one := range []site{s.source, s.destination} {
		if one.admin != nil {
			one.admin.Close()
		}
		if one.Server != nil {
			one.Close()
		}
	}
}

func (s *sites) mirrorCommand(args ...string) *exec.Cmd {
	return exec.Command(s.gregor, slices.Concat([]string{"mirror"}, args, []string{"--source", s.remote, "-b", s.destination.Addr()})...)
}

// mirrorMakerSettings has what one node per cluster needs, and what a user who wants a fast copy would set.
const mirrorMakerSettings = `clusters=source,destination
source.bootstrap.servers=%s
destination.bootstrap.servers=%s
source->destination.enabled=true
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
emit.heartbeats.enabled=false
plugin.discovery=service_load
tasks.max=2
destination.producer.compression.type=lz4
destination.producer.batch.size=262144
replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
offset-syncs.topic.replication.factor=1
config.storage.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
`

func (s *sites) mirrorMakerCommand() (*exec.Cmd, error) {
	home, err := apache.FetchMirrorMaker(filepath.Join(s.root, ".cache"))
	if err != nil {
		return nil, err
	}
	file := filepath.Join(s.destination.Dir(), "mirror-maker.properties")
	cmd := home.Tool("kafka-run-class.sh", "org.apache.kafka.connect.mirror.MirrorMaker", file, "--clusters", "destination")
	cmd.Env = append(os.Environ(), "KAFKA_HEAP_OPTS=-Xms256M -Xmx1G -XX:+UseG1GC")
	return cmd, os.WriteFile(file, fmt.Appendf(nil, mirrorMakerSettings, s.remote, s.destination.Addr()), 0o600)
}

// startCopier starts gregor's mirror, or MirrorMaker 2 for Apache Kafka.
func (s *sites) startCopier(sw node.Software) (err error) {
	s.copier = s.mirrorCommand("run")
	if sw.Name == kafka {
		if s.copier, err = s.mirrorMakerCommand(); err != nil {
			return err
		}
	}
	log, err := os.Create(s.copierLog())
	if err != nil {
		return err
	}
	defer log.Close()
	s.copier.Stdout, s.copier.Stderr = log, log
	if err := s.copier.Start(); err != nil {
		return err
	}
	s.ended = make(chan struct{})
	go func() {
		_ = s.copier.Wait() // any end before close is a failure
		close(s.ended)
	}()
	return nil
}

func (s *sites) copierLog() string { return filepath.Join(s.destination.Dir(), "copier.log") }

// ends returns the log ends of topics, and their sum.
func (s site) ends(ctx context.Context, topics ...string) (ends kadm.Offsets, sum int64, _ error) {
	listed, err := s.admin.ListEndOffsets(ctx, topics...)
	if err = errors.Join(err, listed.Error()); err != nil {
		return nil, 0, err
	}
	listed.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	return listed.Offsets(), sum, nil
}

// awaitCopy waits until the destination has at least some records, and returns their number.
func (s *sites) awaitCopy(ctx context.Context, least int64, topics ...string) (int64, error) {
	for {
		_, copied, err := s.destination.ends(ctx, topics...)
		if err == nil && copied >= least {
			return copied, nil
		}
		select {
		case <-time.After(10 * time.Millisecond):
			continue
		case <-ctx.Done():
		case <-s.ended:
		}
		log, _ := os.ReadFile(s.copierLog()) // only for the message
		return 0, errors.Join(fmt.Errorf("%d of %d records are copied:\n%s", copied, least, log[max(0, len(log)-4000):]), err)
	}
}
