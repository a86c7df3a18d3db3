package nodes

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

// A mirrorEvent begins with a healthy pair and a running application. It repairs the clusters, and may leave mirrors frozen.
type mirrorEvent struct {
	name   string
	happen func(*sites) error
}

var mirrorEvents = []mirrorEvent{
	{"mirror-trouble", (*sites).trouble},
	{"mirror-absent", (*sites).longAbsence},
	{"unclean-source", func(s *sites) error { return s.electUncleanly(s.primary) }},
	{"unclean-copy", func(s *sites) error { return s.electUncleanly(s.standby) }},
	{"switch", func(s *sites) error { return s.switchOver(false) }},
	{"fenced-switch", func(s *sites) error { return s.switchOver(true) }},
	{"fenced-switch", func(s *sites) error { return s.switchOver(true) }},
	{"failover", (*sites).failOver},
	{"failover", (*sites).failOver},
}

func (s *sites) trouble() error {
	for range 1 + s.rnd.IntN(3) {
		err := inOrder(s.disturbMirrors, func() error { return s.whileSick(pick(s.rnd, s.primary, s.standby), 15*time.Second) })
		if err != nil {
			return err
		}
	}
	return nil
}

// disturbMirrors does something to each mirror, and may start another.
func (s *sites) disturbMirrors() error {
	for _, m := range s.working() {
		switch s.rnd.IntN(5) {
		case 0:
			m.kill()
		case 1:
			m.freeze()
		case 2:
			m.source.hold()
		case 3:
			m.source.delay.Store(int64(s.upTo(2 * time.Second)))
		}
	}
	if s.sometimes() {
		s.startMirrors()
	}
	return nil
}

// whileSick takes a node of a site away for up to a time.
func (s *sites) whileSick(site *run, longest time.Duration) error {
	repair, err := s.sicken(site)
	s.pass(s.upTo(longest))
	return errors.Join(err, repair())
}

func (s *sites) sicken(site *run) (repair func() error, _ error) {
	id := pick(s.rnd, site.brokers()...)
	s.r.say("node %d is sick (of the primary: %v)", id, site == s.primary)
	if s.sometimes() {
		return func() error { return inOrder(site.cluster.Heal, site.inSync) }, site.cluster.Isolate(id)
	}
	return func() error { return inOrder(on(site.cluster.Restart, id), site.inSync) }, site.cluster.Kill([]int{id})
}

// suspendMirrors leaves no mirror that copies.
func (s *sites) suspendMirrors() {
	for _, m := range s.working() {
		pick(s.rnd, m.kill, m.freeze, m.source.hold)()
	}
}

// longAbsence lets retention and compaction pass the copies, unless it is short.
func (s *sites) longAbsence() error {
	s.suspendMirrors()
	s.pass(10 * time.Second)
	s.app.stop() // later records would replace the keys that the copy has missed
	s.pass(pick(s.rnd, recordLife/3, 3*recordLife/2) + s.upTo(recordLife/3))
	s.app.start(s.primary)
	s.pass(10 * time.Second)
	return nil
}

// electUncleanly makes a site lose the last records of the partitions that have two replicas on the same two nodes.
func (s *sites) electUncleanly(site *run) error {
	s.app.stop() // a transaction would hang if it lost only its marker
	s.pass(time.Second)
	var leader, follower int
	topic := pick(s.rnd, tableTopic, eventsTopic)
	err := site.retry("the replicas of "+topic, func(ctx context.Context) error {
		topics, err := site.metadata(ctx, 0, topic)
		if err == nil {
			p := topics[0].Partitions[0]
			leader, follower = int(p.Leader), int(p.Replicas[0]+p.Replicas[1]-p.Leader)
		}
		return err
	})
	if err = errors.Join(err, site.cluster.Stop([]int{follower})); err != nil {
		return err
	}
	s.app.start(s.primary)
	s.pass(2*time.Second + s.upTo(10*time.Second))
	if s.sometimes() {
		s.suspendMirrors()
	}
	if site == s.primary {
		s.excused[tableTopic], s.excused[eventsTopic] = true, true
	}
	if err := inOrder(on(site.cluster.Kill, leader), on(site.cluster.Restart, follower)); err != nil {
		return err
	}
	s.pass(15*time.Second + s.upTo(30*time.Second))
	return inOrder(on(site.cluster.Restart, leader), site.inSync)
}

// repeat runs a command until it has had its effect. The first attempts may be killed, or meet a sick node or a slow link.
func (s *sites) repeat(site *run, line string, isDone func() (bool, error)) error {
	for s.rnd.IntN(3) > 0 {
		m, repair := s.launch(site, line, pick(s.rnd, 0, 1+s.rnd.IntN(60), 1+s.rnd.IntN(400))), func() error { return nil }
		time.Sleep(s.upTo(3 * time.Second))
		var err error
		switch s.rnd.IntN(4) {
		case 0:
			repair, err = s.sicken(pick(s.rnd, s.primary, s.standby))
		case 1:
			m.source.delay.Store(int64(s.upTo(time.Second)))
		case 2:
			defer time.AfterFunc(s.upTo(40*time.Second), m.heal).Stop()
			m.source.hold()
		}
		failure := m.wait()
		m.heal()
		if err := errors.Join(err, repair()); err != nil || failure == nil {
			return err
		}
		s.pass(s.upTo(12 * time.Second))
		if done, err := isDone(); done || err != nil {
			return err
		}
	}
	if err := s.launch(site, line, 0).wait(); err != nil {
		return fmt.Errorf("stuck: gregor %s: %w", line, err)
	}
	return nil
}

// isOpen reports whether a site has no closed topic.
func isOpen(site *run) (open bool, _ error) {
	err := site.retry("the status", func(ctx context.Context) error {
		list, err := mirror.Status(ctx, site.client)
		open = !slices.ContainsFunc(list, func(t mirror.TopicStatus) bool { return !t.HasMoved })
		return err
	})
	return open, err
}

// switchOver makes a planned switch. With the fence, the application goes on during it.
func (s *sites) switchOver(fence bool) error {
	if !fence && s.variants.IntN(4) > 0 {
		if err := s.moveFirstStage(); err != nil {
			return err
		}
	}
	if err := s.disturbMirrors(); err != nil {
		return err
	}
	if s.sometimes() { // it is ready for the way back
		s.mirrors = append(s.mirrors, s.launch(s.primary, runMirror, 0))
	}
	s.pass(s.upTo(8 * time.Second))
	line := "mirror promote --source other --execute --wait 30s"
	if fence {
		line += " --fence"
	} else {
		pick(s.rnd, s.app.stop, s.app.kill)()
	}
	err := s.repeat(s.standby, line, func() (bool, error) { return isOpen(s.standby) })
	s.app.kill()
	s.app.writesOnlyInput = false
	if err != nil {
		return err
	}
	return s.afterPromotion(!fence, func(old, promoted content) error { return compareContents(old, promoted, mirroredTopics) })
}

func (s *sites) failOver() (err error) {
	checkNewGroup := func() error { return nil }
	if s.variants.IntN(2) == 0 {
		if checkNewGroup, err = s.holdOffsets(); err != nil {
			return err
		}
	}
	if s.rnd.IntN(3) == 0 {
		if err := s.trouble(); err != nil {
			return err
		}
	}
	for _, m := range s.working() {
		m.source.isCongested.Store(true)
	}
	s.pass(3*time.Second + s.upTo(8*time.Second))
	if s.sometimes() {
		s.suspendMirrors()
		s.pass(s.upTo(5 * time.Second))
	}
	err = s.repeat(s.standby, "mirror promote --failover --execute", func() (bool, error) { return isOpen(s.standby) })
	s.app.kill()
	if err != nil {
		return err
	}
	if err := checkNewGroup(); err != nil {
		return err
	}
	s.hasFailedOver = true
	return s.afterPromotion(true, checkPrefixes)
}

// afterPromotion judges the promoted topics, wakes the frozen mirrors, and prepares the way back.
func (s *sites) afterPromotion(needsDemotion bool, judge func(old, promoted content) error) error {
	s.primary, s.standby = s.standby, s.primary
	old, err := readContent(s.standby)
	if err != nil {
		return err
	}
	promoted, err := readContent(s.primary)
	if err != nil {
		return err
	}
	if err := inOrder(func() error { return judge(old, promoted) }, s.markPrimary, func() error { return s.wakeLateMirrors(promoted) }); err != nil {
		return err
	}
	s.app.start(s.primary)
	s.pass(s.upTo(8 * time.Second))
	if needsDemotion {
		return s.demote()
	}
	return nil
}

// wakeLateMirrors leaves some frozen until the next switch has made their topics copies again.
func (s *sites) wakeLateMirrors(before content) error {
	s.mirrors = slices.DeleteFunc(s.mirrors, (*mirrorCommand).hasEnded)
	for _, m := range s.mirrors {
		if s.rnd.IntN(4) > 0 {
			m.heal()
		}
	}
	s.pass(5 * time.Second)
	after, err := readContent(s.primary)
	if err != nil {
		return err
	}
	return errors.Join(checkUnchanged(before, after), s.checkMark(s.primary))
}

// demote checks that the backup has the records of each topic that is replaced.
func (s *sites) demote() error {
	before, err := readContent(s.standby)
	if err != nil {
		return err
	}
	folder, saved := filepath.Join(s.backups(), fmt.Sprint(s.r.ids.Add(1))), map[string]bool{}
	line := "mirror demote --source other --execute --save-to " + folder
	checkSaved := func() (bool, error) { return false, s.checkSaved(before, folder, saved) }
	if err := s.repeat(s.standby, line, checkSaved); err != nil {
		return err
	}
	return s.checkSaved(before, folder, saved)
}
