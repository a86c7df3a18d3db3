package doctor

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

// report stores what a mirror says about topics. It is fresh for an hour, unless the fields have another time.
func (p *examined) report(fields string, topics ...string) {
	at := func(d time.Duration) string { return time.Now().Add(d).UTC().Format(`"` + time.RFC3339 + `"`) }
	times := strings.NewReplacer("NOW", at(time.Hour), "EARLIER", at(40*time.Minute), "PAST", at(-time.Hour))
	text := times.Replace(`{"time":NOW,` + fields + `}`)
	var offsets kadm.Offsets
	for _, name := range topics {
		offsets.Add(kadm.Offset{Topic: name, LeaderEpoch: -1, Metadata: text})
	}
	p.eventually(func() error { return kadm.NewClient(p.cl).CommitAllOffsets(p.ctx, mirror.ReportGroup, offsets) })
}

func (p *examined) hasNote(text string) {
	p.Helper()
	p.has("")
	p.eventually(func() error {
		if notes := fmt.Sprint(p.examine().Notes); !strings.Contains(notes, text) {
			return errors.New("the notes are " + notes)
		}
		return nil
	})
}

func mirrorFails(p *examined) {
	closed := map[string]string{"gregor.mirror.source": "east/id"}
	p.start(gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "a", Configs: closed}, {Name: "b", Configs: closed}}})
	p.hasNote("2 copies of cluster east (a, b): closed, and no mirror has reported")
	p.report(`"lag":7`, "a", "b")
	p.hasNote("the first copy is not complete")
	p.report(`"completeAt":NOW,"offsetsAt":NOW`, "a", "b")
	p.hasNote("[]")

	p.report(`"completeAt":NOW,"offsetsAt":EARLIER,"offsetsProblem":"a transaction is open"`, "a", "b")
	p.has(`^\[2 copies of cluster east \(a, b\): group offsets are stale[^[]*offsets 20m0s old; `+
		`a transaction is open[^[]*\[mirror-behind]]$`, MirrorBehind)
	p.report(`"completeAt":EARLIER,"noGroups":true`, "a")
	p.report(`"completeAt":NOW,"stopped":1,"problem":"partition 0: it has diverged"`, "b")
	p.has(`\(a: 20m0s behind; the mirror reports no error.*\(b: partition 0: it has diverged`, MirrorBehind,
		MirrorStopped)
	p.report(`"time":PAST,"completeAt":PAST`, "a", "b")
	p.has(`the mirror is no longer copying \(a: 1h\w+ behind`, MirrorSilent)

	p.run(ConfigCommand, "unset topic a gregor.mirror.source")
	p.report(`"movedFrom":"east/id","lag":3`, "a")
	p.report(`"completeAt":NOW,"offsetsAt":NOW,"source":"east","blocked":{"c":"it is refused"}`, "b")
	p.has(`\(a\): moved here, but a producer still writes.*\(c: it is refused`, MirrorSplit, MirrorStopped)
	p.report(`"movedFrom":"east/id"`, "a")
	p.report(`"completeAt":NOW,"offsetsAt":NOW,"skipped":5,"skippedAt":NOW`, "b")
	p.hasNote("deleted records before they were copied")
	_, err := kadm.NewClient(p.cl).AlterTopicConfigs(p.ctx, []kadm.AlterConfig{{Name: "gregor.mirror.source", Value: new("east/id promoting-x")}}, "b")
	p.must(err)
	p.has(`1 copy of cluster east \(b\).*gregor mirror promote`, SwitchUnfinished)

	p.run(ConfigCommand, "unset topic b gregor.mirror.source")
	p.report(`"movedFrom":"east/id","lag":3`, "b")
	p.has(`\(b\): moved here, but a producer still writes`, MirrorSplit)
}
