package commands

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
)

func startWithTwoTopics(t *testing.T) *proxied {
	t.Helper()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "old", Partitions: 2}, {Name: "kept"}}})
	p.runWithInput("a\nb\nc\n", "produce old").want(0, `3 records`, ``)
	p.runWithInput("d\n", "produce kept").want(0, `1 record`, ``)
	return p
}

func TestRemoveTopicFromARunningGroup(t *testing.T) {
	t.Parallel()
	p := startWithTwoTopics(t)
	p.run("group reset g old kept --to earliest --execute").want(0, `3 partitions reset`, ``)
	rig.Must(t, p.direct(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("kept"), kgo.DisableAutoCommit()).PollFetches(t.Context()).Err())

	p.run("group remove-topic g").want(2, `^$`, `name a group and a topic`)
	p.run("group remove-topic absent old --execute").want(1, `^$`, `there is no such group`)
	p.run("group remove-topic g kept --dry-run").want(1, `^$`, `a member subscribes to the topic`)
	p.run("group remove-topic g old --dry-run").want(0, `^g: topic old would be removed\n$`, `(?s)its 2 committed offsets in topic old.*skips 3 records`)
	p.run("group remove-topic g old").want(1, `^$`, `--execute`)
	p.run("group list").want(0, ` 4\n$`, ``)

	p.run("group remove-topic g old --execute").want(0, `^g: topic old removed\n$`, ``)
	p.run("group list").want(0, ` 1\n$`, ``)
	p.run("group remove-topic g old --execute").want(1, `^$`, `no committed offsets in topic old`)

	p.run("group reset idle old --to earliest --execute").want(0, ``, ``)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.OffsetDelete, Change: func(_ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.OffsetDeleteResponse).Topics[0].Partitions[0].ErrorCode = kerr.UnknownServerError.Code
	}})
	p.run("group remove-topic idle old --execute").want(1, `^$`, `old-\d: UNKNOWN_SERVER_ERROR`)
}

func TestRemoveTopicFromAQueue(t *testing.T) {
	t.Parallel()
	p := startWithTwoTopics(t)
	p.run("share create q old kept --from earliest").want(0, ``, ``)

	p.run("share remove-topic absent old --execute").want(1, `^$`, `there is no such group`)
	p.run("group remove-topic q old --execute").want(1, `^$`, `gregor share remove-topic`)
	p.run("share remove-topic q old --dry-run").want(0, `^q: topic old would be removed\n$`, `gives up 3 unfinished jobs`)
	p.run("share remove-topic q old").want(1, `^$`, `--execute`)
	p.run("share remove-topic q old --execute").want(0, `^q: topic old removed\n$`, ``)
	for _, flag := range []string{"--dry-run", "--execute"} {
		p.run("share remove-topic q old "+flag).want(1, `^$`, `no progress in topic old`)
	}
	p.run("share remove-topic q kept --dry-run").want(0, ``, `gives up 1 unfinished job`)

	rig.Must(t, p.direct(kgo.ShareGroup("q"), kgo.ConsumeTopics("kept")).PollFetches(t.Context()).Err())
	p.run("share remove-topic q kept --execute").want(1, `^$`, `it has members`)
}
