package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
)

const silentPartitions = 3

// silentRound is a cluster of gregor init, whose victim is the active controller, a leader and each group's coordinator.
type silentRound struct {
	cluster
	ctx    context.Context
	dir    string
	victim *node.Server
}

// silentMachine freezes a node, and returns the longest time for which an application made no progress in a partition.
func silentMachine(b *bench, sw node.Software) (figures, error) {
	dir, err := os.MkdirTemp("", "gregor-silent-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	programs, err := b.pausePrograms()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*clusterLimit)
	r := &silentRound{cluster: cluster{bench: b}, ctx: ctx, dir: dir}
	defer r.close()
	defer cancel() // also ends the applications
	if err := r.install(sw); err != nil {
		return nil, err
	}
	var seen progress
	for name, command := range programs {
		if err := r.startApplication(name, command, &seen); err != nil {
			return nil, err
		}
	}
	flows := 2 * silentPartitions * len(programs)
	if err := r.retry(func() error { return seen.checkSince(time.Time{}, flows) }); err != nil {
		return nil, err
	}
	time.Sleep(5 * time.Second)
	seen.reset()
	if err := r.victim.Pause(); err != nil {
		return nil, err
	}
	late := time.Now().Add(15 * time.Second) // a client may meet the dead node only after some progress
	err = r.retry(func() error { return seen.checkSince(late, flows) })
	return seen.reset(), err
}

// pausePrograms returns the command line of each application, up to its file.
func (b *bench) pausePrograms() (map[string][]string, error) {
	cache := filepath.Join(b.root, ".cache")
	python, errPython := clients.PythonInterpreter(cache)
	home, errJava := apache.Fetch(cache)
	if err := errors.Join(errPython, errJava); err != nil {
		return nil, err
	}
	classes := filepath.Join(cache, "bench-pause")
	java := []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classes + ":" + home.Classpath(), "Pause"}
	script := filepath.Join(b.root, "tests/bench/pause.py")
	return map[string][]string{ // the administrator's files have no timeouts
		"java":                slices.Concat(java, []string{"clients/app/client.properties"}),
		"java-defaults":       slices.Concat(java, []string{"admin/client.properties"}),
		"librdkafka":          {python, script, "clients/app/librdkafka.properties"},
		"librdkafka-defaults": {python, script, "admin/librdkafka.properties"},
	}, home.Javac(filepath.Join(b.root, "tests/bench/Pause.java"), classes, "-proc:none")
}

func (r *silentRound) retry(attempt func() error) error {
	for {
		if err := attempt(); err == nil || !sleep.For(r.ctx, time.Second) {
			return err
		}
	}
}

func (r *silentRound) asAdmin(line string) error {
	return r.retry(func() error {
		cmd := exec.Command(r.gregor, strings.Fields(line+" --command-config admin/client.properties")...)
		cmd.Dir = r.dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("gregor %s: %w: %s", line, err, out)
		}
		return nil
	})
}

func (r *silentRound) install(sw node.Software) error {
	sw.Ready = clusterLimit
	trust, err := r.nodes.Init(r.gregor, r.dir, 3, sw, "--client", "app")
	if err != nil {
		return err
	}
	password, err := os.ReadFile(filepath.Join(r.dir, "admin/password"))
	if err = errors.Join(err, r.nodes.Start()); err != nil {
		return err
	}
	login := scram.Auth{User: "admin", Pass: strings.TrimSpace(string(password))}.AsSha512Mechanism()
	r.cl, err = kgo.NewClient(kgo.SeedBrokers(r.nodes.Addrs()...), kgo.DialTLSConfig(trust), kgo.SASL(login))
	if err != nil {
		return err
	}
	return errors.Join(r.retry(r.chooseVictim), r.asAdmin("cluster wait"),
		r.asAdmin("user create app --password-file clients/app/password"),
		r.asAdmin("acl allow User:app all --prefixed --topic app- --group app-"))
}

func (r *silentRound) chooseVictim() error {
	state, err := quorum.Ask(r.ctx, r.cl)
	if err != nil {
		return err
	}
	byRole := map[string][]int32{}
	for _, replica := range state.Replicas {
		byRole[replica.Role] = append(byRole[replica.Role], replica.Node)
	}
	if len(byRole["leader"]) != 1 || len(byRole["follower"]) != 2 {
		return fmt.Errorf("the quorum is incomplete: %v", byRole)
	}
	r.victim = r.nodes[byRole["leader"][0]-1]
	return nil
}

func (r *silentRound) startApplication(name string, command []string, seen *progress) error {
	topic := "app-" + name
	if err := r.asAdmin(fmt.Sprintf("topic create %s --partitions %d --if-not-exists", topic, silentPartitions)); err != nil {
		return err
	}
	var group string
	for n := 0; r.ctx.Err() == nil; n++ {
		group = fmt.Sprint(topic, n)
		if found := kadm.NewClient(r.cl).FindGroupCoordinators(r.ctx, group)[group]; int(found.NodeID) == r.victim.ID() {
			break
		}
	}
	cmd := exec.CommandContext(r.ctx, command[0], append(command[1:], topic, fmt.Sprint(silentPartitions), group)...)
	cmd.Dir = r.dir
	_, err := clients.StartMembers(cmd, func(line string) { seen.add(name, line) })
	return err
}
