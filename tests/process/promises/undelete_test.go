package promises

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// fillDeleted deletes the topic "regretted", and returns its description from just before.
func (c *client) fillDeleted(written time.Time) []string {
	c.createTopic("regretted", 3, "internal.segment.bytes=400", "max.message.bytes=6000") // the third partition stays empty
	for _, commit := range []bool{true, false} {
		p := c.newProducer(new("regretting"))
		c.send(p, "regretted", 0, written, "in a transaction")
		c.endTransaction(&p, commit)
	}
	for _, r := range numbered("regretted", 0, 8) {
		r.Partition = 1
		c.produce(r)
	}
	trimmed, err := c.adm.DeleteRecords(c.ctx, kadm.Offsets{"regretted": {1: {Topic: "regretted", Partition: 1, At: 2}}})
	check(c.t, err, trimmed.Error())
	lines := c.describeRegretted()
	_, err = c.adm.DeleteTopic(c.ctx, "regretted")
	check(c.t, err)
	return lines
}

func (c *client) describeRegretted() []string {
	d := &description{client: c}
	d.topics()
	slices.Sort(d.lines)
	return slices.DeleteFunc(d.lines, func(line string) bool { return !strings.Contains(line, "regretted") })
}

func (d *description) deletedTopics() {
	type deleted struct{ Topic, ID, DeletedAt, KeptUntil string }
	for _, t := range runJSON[deleted](d.t, "topic", "list", "--deleted", "-b", d.addr) {
		d.add("deleted %s id=%s at=%s until=%s", t.Topic, t.ID, t.DeletedAt, t.KeptUntil)
	}
}

// testUndelete relies on the node's clock, by which the topic still waits.
func (n *copied) testUndelete() {
	c, stop := n.start()
	run(n.t, "topic", "undelete", "regretted", "--execute", "-b", n.plain)
	same(n.t, "the topic before its deletion", n.Clients.Safeguards.Deleted, c.describeRegretted())
	c.produce(&kgo.Record{Topic: "regretted", Value: []byte("resumed"), Timestamp: n.now()})
	n.expect("the committed records", values(c.read("regretted", 0, 0, 1)), "[in a transaction resumed]")
	resumed := c.describeRegretted()
	stop()
	n.checkFolder(true)
	n.setClock(2 * time.Hour) // the topic would have been purged by now
	c, _ = n.start()
	same(n.t, "the node before its restart", resumed, c.describeRegretted())
}
