package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// The columns of results. The first four are names of a node.Software.
const (
	kafka    = "apache"
	gregor   = "gregor"
	unsynced = "unsynced" // gregor with gregor.fsync.enable=false
	earlier  = "earlier"  // the binary of -earlier
	floor    = "floor"
	disk     = "disk" // without a server
)

// measurement is one kind of work, with the rows of its figures.
type measurement struct {
	name, subject string
	run           func(*bench, node.Software) (figures, error)
	floor, disk   func(*bench) (figures, error)
	kafka         kafkaRounds
	rate          float64 // records per second that the producers try to send, if each waits for its acknowledgement
	// byName keeps the measurement out of a complete run, which it would make too long.
	byName bool
	rows   []row
}

// skips reports whether a server leaves out a round. The variants of gregor run only where a goal needs them.
func (m measurement) skips(server string, round int) bool {
	switch server {
	case kafka:
		return m.kafka == noRound || m.kafka == oneRound && round > 0
	case gregor:
		return false
	}
	return !slices.ContainsFunc(m.rows, func(r row) bool {
		return slices.ContainsFunc(r.goals, func(g goal) bool { return g.of == server || g.column() == server })
	})
}

// onlyByName returns a measurement that a complete run leaves out.
func onlyByName(m measurement) measurement {
	m.byName = true
	return m
}

type figures map[string]float64

// kafkaRounds says how often Apache Kafka makes a measurement.
type kafkaRounds int

const (
	everyRound   kafkaRounds = iota
	afterWarmUp              // every round, after one that is not counted: a JVM is slow until it has compiled the code for a load
	afterWarmUps             // every round, after three that are not counted: a round has few requests
	oneRound                 // it takes too long for more
	noRound                  // it cannot do the work, or is not compared
)

// stage is a list of measurements that share their servers.
type stage struct {
	measurements []measurement
	// apart lets one software make all rounds before the other starts, because its idle servers would disturb the other.
	apart bool
}

// selected returns the stages with the measurements that a value of -only names, or with those of a complete run.
func selected(only string) ([]stage, error) {
	wanted := map[string]bool{}
	for name := range strings.SplitSeq(only, ",") {
		name, all := strings.TrimSpace(name), measurements()
		if slices.ContainsFunc(all, func(m measurement) bool { return m.name == name }) {
			wanted[name] = true
			continue
		}
		all = slices.DeleteFunc(all, func(m measurement) bool { return m.byName || !strings.HasPrefix(m.name, name) })
		if len(all) == 0 {
			return nil, fmt.Errorf("-only: %q is none of %s", name, names(measurements()))
		}
		for _, m := range all {
			wanted[m.name] = true
		}
	}
	all := stages()
	for i := range all {
		all[i].measurements = slices.DeleteFunc(all[i].measurements, func(m measurement) bool { return !wanted[m.name] })
	}
	return all, nil
}

func names(of []measurement) string {
	var all []string
	for _, m := range of {
		all = append(all, "`"+m.name+"`")
	}
	return strings.Join(all, ", ")
}

// measureAll makes the rounds that the results do not have yet. It fails only if it cannot save the results.
func (b *bench) measureAll(stages []stage, rs *results) error {
	defer b.shared.stop()
	for _, s := range stages {
		turns := [][]node.Software{b.software}
		if s.apart {
			turns = slices.Collect(slices.Chunk(b.software, 1))
		}
		for _, software := range turns {
			for _, m := range s.measurements {
				if err := b.measure(m, software, rs); err != nil {
					return err
				}
			}
			b.shared.stop()
		}
	}
	return nil
}

// measure lets the servers and the floor take turns. After a failure, a server makes no more rounds.
func (b *bench) measure(m measurement, software []node.Software, rs *results) error {
	b.current = m.name
	warmUps := map[kafkaRounds]int{afterWarmUp: 1, afterWarmUps: 3}[m.kafka]
	for round := range *rounds {
		for _, sw := range software {
			if m.skips(sw.Name, round) {
				continue
			}
			err := rs.makeRound(m.name, sw.Name, round, func() (f figures, err error) {
				for ; sw.Name == kafka && warmUps > 0 && err == nil; warmUps-- {
					_, err = m.run(b, sw)
				}
				if err == nil {
					f, err = m.run(b, sw)
				}
				if err != nil {
					b.shared.stopOf(sw) // the next measurement gets new servers
				}
				return f, err
			})
			if err != nil {
				return err
			}
		}
		if err := b.measureBaselines(m, software, round, rs); err != nil {
			return err
		}
	}
	return nil
}

// measureBaselines makes a round of the floor and of the disk, in a stage's last turn.
func (b *bench) measureBaselines(m measurement, turn []node.Software, round int, rs *results) error {
	for column, run := range map[string]func(*bench) (figures, error){floor: m.floor, disk: m.disk} {
		if run == nil || turn[len(turn)-1].Name != b.software[len(b.software)-1].Name {
			continue
		}
		if err := rs.makeRound(m.name, column, round, func() (figures, error) { return run(b) }); err != nil {
			return err
		}
	}
	return nil
}

// makeRound records the figures or the error of a round, unless it was made before, and saves the results.
func (rs *results) makeRound(name, column string, round int, run func() (figures, error)) error {
	s := rs.series(name, column)
	if len(s.Rounds) > round || s.Failure != "" {
		return nil
	}
	began := time.Now()
	f, err := run()
	if len(interrupted) > 0 {
		select {} // the interrupt has ended the servers, so the round does not count; node.CloseOnInterrupt ends the program
	}
	s.Seconds += time.Since(began).Seconds()
	if err != nil {
		fmt.Fprintf(os.Stderr, "bench: %s on %s failed: %v\n", name, column, err)
		s.fail(err)
	} else {
		fmt.Printf("== %s, round %d on %s, in %.0f s: %v\n", name, round+1, column, time.Since(began).Seconds(), f)
		s.add(f)
	}
	return rs.save()
}
