//go:build synctests

package integration

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/config"
)

// letterCluster has the user team, who owns the topics and groups with the prefix shop., and the topic hr.pay of another team.
type letterCluster struct{ *backedUp }

func startLetters(t *testing.T, properties map[string]string) letterCluster {
	users := []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "team", Password: "secret"}}
	c := letterCluster{startBackedUp(t, t.TempDir(), rig.Options{Nodes: 1, Users: users, Properties: properties})}
	c.Ctx = t.Context()
	c.run("acl allow User:team all --topic shop. --group shop. --prefixed", 0, ``)
	c.run("topic create shop.orders hr.pay --partitions 1", 0, ``)
	return c
}

func (c letterCluster) asTeam() letterCluster {
	team := *c.backedUp
	team.user = "team"
	return letterCluster{&team}
}

// poll returns the sorted values that a client of the user gets within 20 s, and its last error. A worker rejects its jobs.
func (c letterCluster) poll(options ...kgo.Opt) (values string, err error) {
	asAdmin := c.ClientOptions
	c.ClientOptions = []kgo.Opt{kgo.SASL(rig.Scram256(c.user, "secret"))}
	cl := c.NewClient(options...)
	c.ClientOptions = asAdmin
	defer cl.Close()
	ctx, cancel := context.WithTimeout(c.Ctx, 20*time.Second)
	defer cancel()
	var list []string
	for err == nil && ctx.Err() == nil {
		got := cl.PollFetches(ctx)
		for r := range got.RecordsAll() {
			list = append(list, string(r.Value))
			r.Ack(kgo.AckReject)
		}
		if ctx.Err() == nil {
			err = got.Err()
		}
	}
	slices.Sort(list)
	return strings.Join(list, " "), err
}

func (c letterCluster) wantValues(want string, options ...kgo.Opt) {
	c.T.Helper()
	if got, err := c.poll(options...); got != want || err != nil {
		c.T.Fatalf("%s gets %q and the error %v, want %q", c.user, got, err, want)
	}
}

// fail lets the queue shop.q reject one job of each team.
func (c letterCluster) fail(flags string) {
	c.T.Helper()
	c.run("share create shop.q shop.orders hr.pay "+flags, 0, `created`)
	for _, r := range []*kgo.Record{{Topic: "shop.orders", Value: []byte("order")}, {Topic: "hr.pay", Value: []byte("salary")}} {
		c.Must(c.Client.ProduceSync(c.Ctx, r).FirstErr())
		c.wantValues(string(r.Value), kgo.ShareGroup("shop.q"), kgo.ConsumeTopics(r.Topic))
	}
}

func TestLettersAreAsPrivateAsTheirJobs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startLetters(t, nil)
		team, letters := c.asTeam(), kgo.ConsumeTopics("shop.dead")
		c.fail("--dead-letter-topic shop.dead")
		c.wantValues("order salary", letters)
		team.wantValues("order", letters)
		team.wantValues("order", letters, kgo.MaxVersions(kversion.V2_1_0()))
		team.run("consume shop.dead", 0, `^order\n<nil>$`)

		team.wantValues("order", letters, kgo.ConsumerGroup("shop.reader"))
		c.run("acl allow User:team describe describe-configs --cluster", 0, ``)
		for _, copying := range []string{"backup shop.dead --no-secrets --execute", "topic copy shop.dead shop.copy --execute"} {
			team.run(copying, 1, `READ on the topics of their jobs`)
		}
		c.run("topic copy shop.dead shop.whole --execute", 0, ``)
		team.wantValues("order", kgo.ConsumeTopics("shop.whole"))

		// The team makes its own topic look like the unfinished copy.
		unfinished, err := config.Get(c.Ctx, c.Client, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: "shop.copy"}, false)
		c.Must(err)
		team.run("topic delete shop.copy --execute", 0, ``)
		team.run("topic create shop.copy --partitions 1 --config message.timestamp.type=CreateTime --config delete.retention.ms="+
			unfinished["delete.retention.ms"], 0, ``)
		c.run("topic copy shop.dead shop.copy --execute", 1, `unfinished copy of another topic`)

		team.run("config unset topic shop.dead errors.deadletterqueue.group.enable --execute", 0, ``)
		c.run("topic rename shop.dead shop.plain --execute", 0, ``)
		letters = kgo.ConsumeTopics("shop.plain")
		team.wantValues("order", letters)
		team.run("config unset topic shop.plain gregor.dead.letters.private --execute", 1, `must stay true`)
		c.run("topic copy shop.plain shop.later --config gregor.dead.letters.private=false --execute", 0, ``)
		team.wantValues("order", kgo.ConsumeTopics("shop.later"))
		c.run("backup shop.plain --execute", 0, ``)
		team.run("topic create shop.restored --config gregor.dead.letters.private=false", 0, ``)
		c.run("restore shop.plain --as shop.restored --execute", 0, `restored`)
		team.wantValues("order", kgo.ConsumeTopics("shop.restored"))

		// A waiting fetch is filtered too. These letters lack the id, like those of the last release.
		time.AfterFunc(5*time.Second, func() {
			for _, topic := range []string{"hr.pay", "shop.orders"} {
				origin := []kgo.RecordHeader{{Key: jobformat.TopicHeader, Value: []byte(topic)}}
				c.Client.Produce(c.Ctx, &kgo.Record{Topic: "shop.plain", Value: []byte(topic), Headers: origin}, nil)
			}
		})
		team.wantValues("order shop.orders", letters)

		c.run("topic rename shop.orders hr.orders --execute", 0, ``)
		team.run("topic create shop.orders", 0, ``)
		team.wantValues("", letters)
		c.run("acl allow User:team read --topic hr.orders", 0, ``)
		team.wantValues("order shop.orders", letters)
	})
}

func TestAQueueOfLettersKeepsThemPrivate(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startLetters(t, nil)
		team := c.asTeam()
		c.fail("")
		team.run("share create shop.second dlq.queue.shop.q --from earliest", 0, `created`)
		worker := []kgo.Opt{kgo.ShareGroup("shop.second"), kgo.ConsumeTopics("dlq.queue.shop.q"), kgo.ShareMaxRecords(1)}
		got, err := team.poll(worker...)
		if got != "order" || !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Fatalf("a worker of the team gets %q and the error %v", got, err)
		}
		c.wantValues("salary", worker...)
		c.wantValues("order salary", kgo.ConsumeTopics("dlq.queue.shop.second"))
		team.wantValues("order", kgo.ConsumeTopics("dlq.queue.shop.second"))
	})
}

func TestADefaultLetterTopicLiesOutsideNamesAndPatterns(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startLetters(t, map[string]string{"gregor.topic.rules.name.pattern": `(shop|hr)\..*`, "errors.deadletterqueue.topic.name.prefix": "dead."})
		c.fail("")
		c.wantValues("order", kgo.ConsumeTopics(".*shop.*"), kgo.ConsumeRegex())
		team := c.asTeam()
		team.run("share create shop.own/1 shop.orders --from latest", 0, `dlq.queue.shop.own--2f1`)
		team.run("topic list", 0, `dlq.queue.shop.q`)
		team.run("share create shop.thief shop.orders --from latest --dead-letter-topic dlq.queue.hr.q", 1, `needs WRITE or ALTER_CONFIGS`)
		c.run("acl who --topic dlq.queue.shop.q", 0, `User:team`)
		c.run("backup --execute", 0, `dlq.queue.shop.q [^\n]*saved`)
		c.run("restore dlq.queue.shop.q --as shop.restored --confirm-access shop.restored --execute", 0, `restored`)
		team.wantValues("order", kgo.ConsumeTopics("shop.restored"))
	})
}

// The team's redrive sees the first and the third letter of a partition.
func TestRedriveMarksNoHiddenLetter(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startLetters(t, nil)
		c.fail("--dead-letter-topic shop.dead")
		forged := []kgo.RecordHeader{{Key: jobformat.EarlierOriginHeader, Value: []byte("billing")}} // it must not hide the letter
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "shop.orders", Value: []byte("last"), Headers: forged}).FirstErr())
		c.wantValues("last", kgo.ShareGroup("shop.q"), kgo.ConsumeTopics("shop.orders"))
		c.run("share create shop.second shop.dead --from earliest", 0, `created`)
		worker := []kgo.Opt{kgo.ShareGroup("shop.second"), kgo.ConsumeTopics("shop.dead")}
		team := c.asTeam()
		if got, _ := team.poll(worker...); got != "order" {
			t.Errorf("a worker of the team gets %q before the hidden letter", got)
		}
		c.wantValues("last salary", worker...)
		team.run("share redrive shop.second", 1, `(?s)2 letters sent.*you may not read the topics of their jobs`)
		c.run("share redrive shop.second -o json", 0, `"sent":1,"sentBefore":2`)
	})
}

func TestLettersFollowARenameThroughARestore(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startLetters(t, nil)
		team := c.asTeam()
		team.run("share create shop.q shop.orders", 0, `created`)
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "shop.orders", Value: []byte("salary")}).FirstErr())
		c.wantValues("salary", kgo.ShareGroup("shop.q"), kgo.ConsumeTopics("shop.orders"))
		withoutID := []kgo.RecordHeader{{Key: jobformat.TopicHeader, Value: []byte("shop.orders")}, {Key: jobformat.GroupHeader, Value: []byte("shop.q")}}
		c.run("topic create shop.dead --config errors.deadletterqueue.group.enable=true", 0, ``)
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "shop.dead", Value: []byte("old"), Headers: withoutID}).FirstErr())
		team.wantValues("old", kgo.ConsumeTopics("shop.dead"))
		c.run("topic rename shop.orders hr.orders --execute", 0, ``)
		c.run("backup --execute", 0, ``)

		users := []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "team", Password: "secret"}}
		c = letterCluster{startBackedUp(t, c.folder, rig.Options{Nodes: 1, Users: users})}
		c.Ctx = t.Context()
		c.run("restore --execute", 0, `restored`)
		c.run("acl allow User:team all --topic shop. --group shop. --prefixed", 0, ``)
		c.run("topic create shop.orders", 0, ``)
		c.asTeam().wantValues("", kgo.ConsumeTopics("dlq.queue.shop.q", "shop.dead"))
		c.run("share redrive shop.q", 0, `hr.orders +0 +1 `)
	})
}
