package main

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"sync"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// features changes feature levels. First, it calls clients.Features with both servers, which must give
// the same results. Then kafka-features.sh changes the levels of both servers.
func (s *suite) features() {
	if s.home == "" {
		s.skip("features/", "Apache Kafka could not be fetched", 3)
		return
	}
	s.run("features/the-same-story", func(t *c) { t.compareTranscripts("features.txt", t.levels) })
	s.run("features/kafka-features-and-folders-that-change-hands", sideBySide)
	s.run("features/folders-of-the-followed-release", followedFolders)
}

// useFollowed makes the rest of a case use the servers, tools and jars of the release of Apache Kafka
// that gregor follows. Other cases keep apache.Version.
func (t *c) useFollowed() {
	home, err := apache.FetchRelease(t.cache, apache.Followed)
	t.check(err)
	own := *t.suite
	own.home = home
	t.suite = &own
}

// followedFolders formats one folder with the release of Apache Kafka that gregor follows, and one with
// gregor for this release. Each program starts first with the folder that the other one has formatted.
// Then the folders change hands twice, and keep levels and records.
func followedFolders(t *c) {
	home, err := apache.FetchRelease(t.cache, apache.Followed)
	t.check(err)
	k := t.cluster()
	defer k.end()
	release := apache.Followed[:strings.LastIndexByte(apache.Followed, '.')]
	settings := maps.Clone(session)
	settings["metadata.log.max.record.bytes.between.snapshots"] = "1000" // the first turn writes only about 1600 bytes
	programs := []node.Software{home.Light(), k.ours}
	for i, formats := range programs {
		s := k.formatNode(formats, node.Place{Format: []string{"--release-version", release}}, settings)
		k.srv = s
		for turn, runs := range []node.Software{programs[1-i], formats, programs[1-i]} {
			s.Become(runs)
			k.start(s)
			k.wants(k.admin("kafka-features.sh", "describe"), `^Feature: metadata\.version .*FinalizedVersionLevel: `+latestLevel, `^Feature: share\.version .*FinalizedVersionLevel: 2 `)
			k.topic(fmt.Sprint("turn-", turn), 2)
			k.produce(fmt.Sprint("turn-", turn), 2, 50)
			for earlier := range turn {
				k.wantRecords(fmt.Sprint("turn-", earlier), 100)
			}
			k.snapshot(s)
			k.stop(s)
		}
	}
	k.upgradeToFollowed(home, release)
}

// upgradeToFollowed raises the levels of a new gregor node with the script of the release that gregor
// follows, as docs/guide/upgrade.md describes it.
func (k *cluster) upgradeToFollowed(home apache.Home, release string) {
	s := k.formatNode(k.ours, node.Place{}, session)
	k.start(s)
	features := func(args ...string) string {
		out, err := k.exec(home.Tool("kafka-features.sh", append([]string{"--bootstrap-server", s.Addr()}, args...)...), "")
		k.check(err)
		return out
	}
	level := int(image.LatestMetadataVersion)
	k.wants(features("upgrade", "--release-version", release, "--dry-run"), fmt.Sprintf(`^metadata\.version can be upgraded to %d\.$`, level), `^share\.version can be upgraded to 2\.$`)
	k.wants(features("upgrade", "--release-version", release), fmt.Sprintf(`^metadata\.version was upgraded to %d\.$`, level), `^share\.version was upgraded to 2\.$`)
	k.wants(features("describe"), `^Feature: metadata\.version .*FinalizedVersionLevel: `+latestLevel, `^Feature: share\.version .*FinalizedVersionLevel: 2 `)
}

// latestLevel matches the latest metadata version as the tool of an earlier release prints it.
var latestLevel = fmt.Sprintf("(UNKNOWN %d|%v) ", image.LatestMetadataVersion, image.LatestMetadataVersion)

// sideBySide upgrades a gregor node and an Apache Kafka node from 3.3-IV3 to 4.3-IV0 with
// kafka-features.sh, and compares the tool's output. Halfway and at the end, the two nodes exchange
// their software: each program continues with the folder of the other program.
func sideBySide(t *c) {
	k := t.cluster()
	defer k.end()
	var pair []*node.Server
	for _, sw := range []node.Software{k.home.Light(), k.ours} {
		s, err := clients.FeaturesNode(sw)
		k.check(err)
		pair = append(pair, s)
	}
	k.servers = pair
	k.start(pair...)
	made := func(name string) {
		for _, k.srv = range pair {
			k.topic(name, 2)
			k.produce(name, 2, 50)
		}
	}
	made("from-the-first-day")
	k.wants(k.alike(pair, "describe"), `^Feature: metadata\.version .*FinalizedVersionLevel: 3\.3-IV3`)
	k.wants(k.alike(pair, "upgrade", "--release-version", "3.6", "--dry-run"), `^metadata\.version can be upgraded to 14\.$`)
	k.wants(k.alike(pair, "upgrade", "--release-version", "3.6"), `^metadata\.version was upgraded to 14\.$`)
	k.wants(k.alike(pair, "downgrade", "--metadata", "3.5"), `might delete metadata information`, `failed: true`)
	k.exchange(pair)
	made("in-other-hands")
	k.wants(k.alike(pair, "downgrade", "--metadata", "3.3-IV3", "--unsafe"), `Unsafe metadata downgrade is not supported`, `failed: true`)
	k.wants(k.alike(pair, "upgrade", "--release-version", "4.2"), `^metadata\.version was upgraded to 29\.$`, `^kraft\.version was upgraded to 1\.$`, `^share\.version was upgraded to 1\.$`)
	k.wants(k.alike(pair, "downgrade", "--feature", "metadata.version=25", "--feature", "share.version=0"), `^metadata\.version was downgraded to 25\.$`, `^share\.version was downgraded to 0\.$`)
	k.wants(k.alike(pair, "upgrade", "--release-version", "4.3"), `^metadata\.version was upgraded to 30\.$`)
	k.wants(k.alike(pair, "disable", "--feature", "group.version", "--feature", "transaction.version"), `^group\.version was disabled\.$`)
	k.wants(k.alike(pair, "downgrade", "--metadata", "4.2", "--unsafe"), `Unsafe metadata downgrade is not supported`, `failed: true`)
	made("at-the-end")
	k.exchange(pair)
	k.wants(k.alike(pair, "describe"), `^Feature: metadata\.version .*FinalizedVersionLevel: 4\.3-IV0`, `^Feature: share\.version .*FinalizedVersionLevel: 1 `, `^Feature: group\.version .*FinalizedVersionLevel: 0 `)
	for _, k.srv = range pair {
		for _, name := range []string{"from-the-first-day", "in-other-hands", "at-the-end"} {
			k.wantRecords(name, 100)
		}
	}
}

// exchange stops both nodes of a pair, and starts each node with the software of the other node.
func (k *cluster) exchange(pair []*node.Server) {
	a, b := pair[0].Software(), pair[1].Software()
	for i, sw := range []node.Software{b, a} {
		k.snapshot(pair[i])
		k.stop(pair[i])
		pair[i].Become(sw)
	}
	k.start(pair...)
}

// alike runs kafka-features.sh against both nodes of a pair and returns the output with
// sorted lines. The case fails if the outputs differ.
func (k *cluster) alike(pair []*node.Server, args ...string) string {
	said := make([]string, len(pair))
	var wg sync.WaitGroup
	for i, s := range pair {
		one := &c{suite: k.suite}
		wg.Go(func() {
			out, err := one.exec(k.home.Tool("kafka-features.sh", append([]string{"--bootstrap-server", s.Addr()}, args...)...), "")
			said[i] = fmt.Sprintf("%s\n(failed: %v)", releaseOfFeatures.ReplaceAllString(lines(logLine.ReplaceAllString(out, "")), ""), err != nil)
		})
	}
	wg.Wait()
	k.log = append(k.log, fmt.Sprintf("kafka-features.sh %s\n%s", strings.Join(args, " "), said[0]))
	if said[0] != said[1] {
		k.fatalf("%s says\n%s\nand %s\n%s", pair[0].Name(), said[0], pair[1].Name(), said[1])
	}
	return said[0]
}

// releaseOfFeatures matches what differs between the two nodes: the epoch of the features, which is the
// offset of a record, and the highest supported level, which depends on the release.
var releaseOfFeatures = regexp.MustCompile(`Epoch: \d+|SupportedMaxVersion: (UNKNOWN )?\S+ *`)

// levels calls clients.Features with a new server and returns the results.
func (t *c) levels(sw node.Software) string {
	srv, err := clients.FeaturesNode(sw)
	t.check(err)
	defer srv.Close()
	t.check(srv.Start())
	ctx, cancel := limited()
	defer cancel()
	lines, err := clients.Features(ctx, srv)
	if err != nil {
		t.fatalf("%s: %v\n%s\n%s", sw.Name, err, strings.Join(lines, "\n"), lastLines(srv.Output(), 30))
	}
	return strings.Join(lines, "\n") + "\n"
}
