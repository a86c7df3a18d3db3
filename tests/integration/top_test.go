package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/security/login"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/careless"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/top"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/setup"
)

func topRows(c *rig.Rig, args ...string) (rows []top.Row) {
	c.T.Helper()
	out, err := c.CommandAt(1, cli.TopCommand(), append(args, "-o", "json")...)
	c.Must(err)
	for line := range strings.Lines(out) {
		var row top.Row
		c.Must(json.Unmarshal([]byte(line), &row))
		rows = append(rows, row)
	}
	return rows
}

// startCareless runs an application until the result is called or the test ends.
func startCareless(c *rig.Rig, name string, mistake careless.Mistake, interval time.Duration) (stop func()) {
	app := careless.Application{Name: name, Options: []kgo.Opt{kgo.SeedBrokers(c.Addrs()...),
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) })}}
	ctx, cancel := context.WithCancel(c.Ctx)
	var running sync.WaitGroup
	running.Go(func() {
		if err := app.Repeat(ctx, mistake, interval); err != nil {
			c.T.Error(err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	c.T.Cleanup(stop)
	return stop
}

func awaitDoctorText(c *rig.Rig, expression string) (out string) {
	c.T.Helper()
	rig.AwaitSparsely(c.T, func() error {
		if out, _ = c.CommandAt(1, cli.DoctorCommand()); !regexp.MustCompile(expression).MatchString(out) {
			return fmt.Errorf("want %s in:\n%s", expression, out)
		}
		return nil
	})
	c.T.Log(out)
	return out
}

func TestTopSumsTheBrokersAndNamesMissingOnes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 3})
		c.CreateTopic("orders", nil, []int32{1, 2}, []int32{2, 3}, []int32{3, 1})
		const writer = "shop\x1b[2J\n"
		producer := c.NewClient(kgo.ClientID(writer), kgo.SoftwareNameAndVersion("till", "1.2"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		consumer := c.NewClient(kgo.ClientID("reader"), kgo.ConsumeTopics("orders"))
		startCareless(c, "load", func(ctx context.Context, _ *careless.Application, step int64) error {
			producer.ProduceSync(ctx, &kgo.Record{Topic: "orders", Partition: int32(step % 3), Value: make([]byte, 10_000)})
			return consumer.PollFetches(ctx).Err()
		}, 100*time.Millisecond)
		isAbout := func(got, want float64) bool { return got > 0.9*want && got < 1.1*want }
		awaitRows := func(args string, holds func(first top.Row, rows int) bool) {
			c.Await(func() error {
				if rows := topRows(c, strings.Fields(args)...); len(rows) == 0 || !holds(rows[0], len(rows)) {
					return fmt.Errorf("%s: %+v", args, rows)
				}
				return nil
			})
		}
		awaitRows("--client-id shop*", func(r top.Row, rows int) bool { return rows == 1 && r.NewProducers > 0 && r.Connections >= 3 })
		time.Sleep(2 * usage.Period)
		awaitRows("--sort in", func(r top.Row, _ int) bool {
			return r.ClientID == writer && isAbout(r.BytesIn, 1e5) && isAbout(r.Requests, 10)
		})
		awaitRows("--sort in --broker 2", func(r top.Row, _ int) bool { return isAbout(r.BytesIn, 1e5/3) })
		awaitRows("--sort out --topic orders", func(r top.Row, rows int) bool { return rows == 2 && r.ClientID == "reader" })
		for _, by := range []string{"user", "address", "topic"} { // replication would double the bytes that leave
			awaitRows("--by "+by, func(r top.Row, rows int) bool {
				return rows == 1 && r.Name(by) != "" && isAbout(r.BytesIn, 1e5) && isAbout(r.BytesOut, 1e5)
			})
		}
		for _, args := range []string{"--by group", "--by topic --sort errors", "--broker 9"} {
			if out, err := c.CommandAt(1, cli.TopCommand(), strings.Fields(args)...); err == nil {
				t.Errorf("%s prints %s", args, out)
			}
		}

		c.Kill(3)
		out, err := c.CommandAt(1, cli.TopCommand())
		if !strings.Contains(fmt.Sprint(err), "clients of broker 3 are missing") || !regexp.MustCompile(`ANONYMOUS +shop\\x1b\[2J\\n .* till 1.2\n`).MatchString(out) {
			t.Errorf("%v:\n%s", err, out)
		}
	})
}

func TestTopShowsTheOthersWhileABrokerDoesNotAnswer(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 3})
		connect := func(ctx context.Context, address string) (net.Conn, error) {
			if address != c.Addr(3) {
				return c.Dial(ctx, address)
			}
			frozen, _ := net.Pipe()
			return frozen, nil
		}
		for _, second := range []int{2, 3} { // kgo sends its first requests to the addresses in turn
			c.Must(c.NewClient(kgo.SeedBrokers(c.Addr(1)), kgo.ClientID("shop")).Ping(c.Ctx))
			var out rig.Output
			cmd := cli.TopCommand()
			cmd.SetArgs([]string{})
			cmd.SetOut(&out)
			cmd.SetErr(&out)
			way := dial.Connection{Brokers: []string{c.Addr(1), c.Addr(second)}, Dialer: &conn.Dialer{Timeout: time.Minute, Connect: connect}}
			err := cmd.ExecuteContext(cli.WithConnection(c.Ctx, way))
			if !strings.Contains(fmt.Sprint(err), "clients of broker 3 are missing") || !strings.Contains(out.String(), "shop") {
				t.Errorf("want the client shop and an error about broker 3, got %v:\n%s", err, &out)
			}
		}
	})
}

func TestTopFollowsThePermissionsAndShowsFailedLogins(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Topics: []rig.Topic{{Name: "salaries"}},
			Users: []rig.User{{Name: "root", Password: "p", Super: true}, {Name: "watcher", Password: "p"}, {Name: "guest", Password: "p"}},
			ACLs:  []rig.ACL{{User: "watcher", Operation: "Describe", Resource: "Cluster"}}}, kgo.SASL(rig.Scram256("root", "p")))
		awaitAs := func(user, expression string, command func() *cobra.Command, args ...string) {
			security, err := login.Command(map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-256",
				"sasl.jaas.config": rig.ScramModule + `username="` + user + `" password="p";`})
			c.Must(err)
			connection := dial.Connection{Brokers: c.Addrs(), Dialer: &conn.Dialer{Security: security, Timeout: time.Minute, Connect: c.Dial}}
			c.Await(func() error {
				if out := fmt.Sprint(rig.CommandWith(t, connection, command(), args...)); !regexp.MustCompile(expression).MatchString(out) {
					return fmt.Errorf("%s wants %s in:\n%s", user, expression, out)
				}
				return nil
			})
		}
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "salaries"}).FirstErr())
		awaitAs("root", `\nsalaries +root `, cli.TopCommand, "--by", "topic,user")
		awaitAs("watcher", `SOFTWARE\n\* +root .*\n<nil>`, cli.TopCommand, "--by", "topic,user")
		awaitAs("guest", `only the clients of your own user.*\n.*SOFTWARE\n<nil>`, cli.TopCommand, "--by", "topic,user")

		startCareless(c, "billing", careless.WrongPassword(rig.Scram256("billing", "outdated")), 150*time.Millisecond)
		time.Sleep(3 * usage.Period)
		awaitAs("root", `user billing, client id billing, address 127.0.0.1: its login fails .*\[login-loop]`, cli.DoctorCommand)
		awaitAs("root", `"user":"billing".*"errorsPerSec":[1-9].*"failedLoginsPerSec":[1-9]`, cli.TopCommand, "-o", "json")
		if lines := c.Logged("Failed authentication"); lines != 1 {
			t.Errorf("the log has %d failed logins", lines)
		}
		c.Until("the next minute has lines again", func() bool { return c.Logged("Failed authentication") > 1 })
	})
}

func TestDoctorNamesCarelessClients(t *testing.T) {
	for state, m := range map[string]struct {
		mistake      careless.Mistake
		interval     time.Duration
		names, quota string
	}{
		"producer-per-request":   {careless.NewProducer, 150 * time.Millisecond, `app-\*, address 127.0.0.1`, ""},
		"connection-per-request": {careless.NewConnection, 15 * time.Millisecond, "app, address 127.0.0.1", "--ip 127.0.0.1 connection_creation_rate=10"},
		"commit-per-record":      {careless.CommitAfter(1), 7 * time.Millisecond, `app, address 127.0.0.1, group app-\d+`, ""},
		"rebalance-loop":         {careless.NewMember, time.Second, "app, address 127.0.0.1, group app", ""},
		"metadata-storm":         {careless.ListTopics, time.Millisecond / 2, "app, address 127.0.0.1", "--user ANONYMOUS --client-id app request_percentage="},
	} {
		t.Run(state, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := rig.Start(t, rig.Options{Topics: []rig.Topic{{Name: careless.Topic}}})
				if state == "commit-per-record" {
					startCareless(c, "healthy", careless.CommitAfter(50), m.interval)
				}
				stop := startCareless(c, "app", m.mistake, m.interval)
				time.Sleep(3 * usage.Period)
				if state == "commit-per-record" {
					// Both applications commit invented offsets.
					awaitDoctorText(c, "^Note: user ANONYMOUS, client id "+m.names+": .*\n(Note: .*beyond the end.*\n)+The cluster works")
					return
				}
				out := awaitDoctorText(c, "^user ANONYMOUS, client id "+m.names+": .*"+m.quota+`.*\[`+state+"]\n$")
				if m.quota != "" {
					advice := regexp.MustCompile(`'gregor quota (.*?)'`).FindStringSubmatch(out)[1]
					_, err := c.CommandAt(1, cli.QuotaCommand(), append(strings.Fields(advice), "--dry-run")...)
					c.Must(err)
				}
				stop()
				time.Sleep(usage.Period)
				awaitDoctorText(c, "^Nothing is wrong")
			})
		})
	}
}

func TestTopShowsTheLatencyOfEachClient(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 2, Controllers: 1})
		c.CreateTopic("fast", nil, []int32{1})
		c.CreateTopic("slow", nil, []int32{1, 2})
		c.Must(c.SetDiskFault(rig.Disk{Node: 2, LogDir: 1}, faultdisk.Fault{Delay: 100 * time.Millisecond}))
		for _, name := range []string{"fast", "slow"} {
			cl := c.NewClient(kgo.ClientID(name), kgo.ConsumeTopics(name)) // its fetches wait, and must not count
			startCareless(c, "load", func(ctx context.Context, _ *careless.Application, _ int64) error {
				cl.ProduceSync(ctx, &kgo.Record{Topic: name})
				return cl.PollFetches(ctx).Err()
			}, time.Second)
		}
		time.Sleep(3 * usage.Period)
		c.Await(func() error {
			slow, fast := topRows(c, "--sort", "latency")[0], topRows(c, "--client-id", "fast")[0]
			if slow.ClientID != "slow" || slow.Latency < 100 || slow.Latency > 400 || fast.Writes == 0 || fast.Latency > 50 {
				return fmt.Errorf("%+v, %+v", slow, fast)
			}
			return nil
		})
	})
}

func TestTopShowsThrottling(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Topics: []rig.Topic{{Name: careless.Topic}}})
		_, err := c.CommandAt(1, cli.QuotaCommand(), "set", "--client-id", "bulk", "producer_byte_rate=10kB")
		c.Must(err)
		startCareless(c, "bulk", careless.Write(10_000), 100*time.Millisecond)
		c.Until("the producer pauses", func() bool {
			first := topRows(c, "--sort", "throttled")[0]
			return first.ClientID == "bulk" && first.Throttled > 50
		})
		time.Sleep(3 * usage.Period)
		awaitDoctorText(c, `^Note: .*client id bulk.*: the brokers throttle it.*\nThe cluster works, but`)

		go c.NewClient(kgo.ClientID("bulk")).ProduceSync(c.Ctx, &kgo.Record{Topic: careless.Topic, Value: make([]byte, 900_000)})
		time.Sleep(time.Second) // its pause of over a minute has begun
		_, err = c.CommandAt(1, cli.QuotaCommand(), "unset", "--client-id", "bulk", "producer_byte_rate")
		c.Must(err)
		startCareless(c, "bulk", careless.Write(10), time.Second)
		time.Sleep(2 * usage.Period)
		if out := awaitDoctorText(c, ""); !strings.HasPrefix(out, "Nothing is wrong") {
			t.Error("doctor blames a quota that was removed")
		}
	})
}

// A slow disk stands for costly batches, because work takes no virtual time.
func TestDoctorNotesWhoTakesMostOfTheTime(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 1, Controllers: 1, Topics: []rig.Topic{{Name: careless.Topic}}})
		startCareless(c, "shop", careless.Write(10), time.Second)
		for range 4 {
			startCareless(c, "bulk", careless.Write(1000), 100*time.Millisecond)
		}
		time.Sleep(3 * usage.Period)
		awaitDoctorText(c, `^Nothing is wrong`)
		c.Must(c.SetDiskFault(rig.Disk{Node: 1}, faultdisk.Fault{Delay: 50 * time.Millisecond}))
		time.Sleep(3 * usage.Period)
		note := awaitDoctorText(c, `^Note: .*client id bulk.*: its requests are slow.*--client-id bulk producer_byte_rate=.*\nThe cluster works, but`)
		_, advice, _ := strings.Cut(note, "'gregor quota ")
		advice, _, _ = strings.Cut(advice, "'")
		_, err := c.CommandAt(1, cli.QuotaCommand(), strings.Fields(advice)...)
		c.Must(err)
		time.Sleep(3 * usage.Period)
		if out := awaitDoctorText(c, `client id bulk.*: the brokers throttle it`); strings.Count(out, "Note: ") != 1 {
			t.Errorf("want one note in:\n%s", out)
		}
	})
}

func TestTopHidesTheClientsOfNodes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := rig.Init(t, setup.Request{Combined: rig.Hosts(t, 3)})
		p.Start()
		for _, asking := range []string{"--internal", "-o json", "--client-id gregor-*"} {
			p.AwaitOutput("gregor-audit-", cli.TopCommand, strings.Fields(asking)...)
		}
		if out := p.AwaitOutput("CLIENT ID", cli.TopCommand); strings.Contains(out, "-audit-") || strings.Contains(out, "broker-") {
			t.Error(out)
		}
	})
}
