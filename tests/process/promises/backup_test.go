package promises

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/transfer/backup"
)

// backUp adds a run to the folder "backup" in dir. It fails if a transaction is open.
func (c *client) backUp(dir string, flags ...string) []backup.Result {
	args := append([]string{"backup", "--to", filepath.Join(dir, "backup"), "--execute", "-b", c.addr}, flags...)
	return runJSON[backup.Result](c.t, args...)
}

// fillBackup makes two runs, of which the second needs objects of the first. It returns what the second has saved.
func (c *client) fillBackup(dir, logins string) []string {
	c.backUp(dir)
	c.produce(numbered("trimmed", 12, 14)...)
	c.backUp(dir)
	return c.describeSaved(logins)
}

var (
	// savedLine matches the lines of a description that a restore brings back. The kinds 2 and 32 are topics and groups.
	savedLine = regexp.MustCompile(`^((topic|partition|record|config 2) "?[a-z]|(config 32|offset|share|quota|user|acl|schema) )`)
	// unsavedFields matches ids, epochs and what depends on aborted records or on the clock.
	unsavedFields = regexp.MustCompile(` (id=\S{22,}|(firstAtThatTime|epoch|producer|lag)=\S+)`)
)

// describeSaved returns what a backup must have. Retention is left out, because a restore adjusts it by the system's date.
func (c *client) describeSaved(logins string) (lines []string) {
	d := &description{client: c, asSaved: true}
	d.topics()
	d.groups()
	d.settings()
	d.permissions(logins)
	d.schemas()
	d.shareGroup("workers")
	d.shareGroup("reminders")
	d.configs(kmsg.ConfigResourceTypeGroupConfig, "reminders", kmsg.ConfigSourceGroupConfig)
	for _, line := range d.lines {
		words := strings.Fields(line)
		aborted := words[0] == "record" && slices.Contains(d.lines, "uncommitted "+words[1]+" "+words[2])
		retention := words[0] == "config" && strings.HasPrefix(words[3], "retention.")
		if savedLine.MatchString(line) && !aborted && !retention {
			lines = append(lines, unsavedFields.ReplaceAllString(line, ""))
		}
	}
	slices.Sort(lines)
	return lines
}

// restore fills a new cluster from the newest run of the backup, and compares it with a result of describeSaved.
func (n *copied) restore(saved []string) (*copied, *client) {
	empty := newNode(n.t, n.recording, n.t.TempDir())
	var text strings.Builder
	for key, value := range empty.properties() {
		fmt.Fprintf(&text, "%s=%s\n", key, value)
	}
	file := filepath.Join(empty.dir, "server.properties")
	check(n.t, os.WriteFile(file, []byte(text.String()), 0o600))
	run(n.t, "format", "-c", file, "-t", "cmVzdG9yZWQtY2x1c3Rlcg", "--standalone")
	c, _ := empty.start()
	run(n.t, "restore", "--from", filepath.Join(n.dir, "backup"), "--deep", "--execute", "-b", empty.plain)
	// A topic also gets those defaults of the old brokers that the new ones lack.
	inherited := func(line string) bool { return strings.HasPrefix(line, "config 2 ") && !slices.Contains(saved, line) }
	same(n.t, "the cluster that was backed up", saved, slices.DeleteFunc(c.describeSaved(empty.logins), inherited))
	return empty, c
}

func (n *copied) testRestore() {
	restored, c := n.restore(n.Clients.Safeguards.Saved)
	restored.resumeSchemas(c)
	restored.logIn(c, nil)
}

// testBackupContinues adds a run that must use the recorded objects, and restores it.
func (n *copied) testBackupContinues() {
	c, _ := n.start()
	n.resume(c) // it ends the open transactions, and adds one record to "segments"
	newOffsets := map[string]int64{}
	for _, r := range c.backUp(n.dir, "--deep") {
		newOffsets[r.Topic] = r.NewOffsets
		if unchanged := r.Topic == "trimmed" || r.Topic == "codecs"; unchanged && r.Copied > 0 {
			n.t.Errorf("the backup copies %s again: %+v", r.Topic, r)
		}
	}
	n.expect("the new offsets of segments", newOffsets["segments"], "1")
	n.restore(c.describeSaved(n.logins))
}
