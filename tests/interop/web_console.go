package main

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// webConsole runs gregor console against Apache Kafka, which has none of gregor's extensions.
func (s *suite) webConsole() {
	if s.home == "" {
		s.skip("web-console/", "Apache Kafka could not be fetched", 1)
		return
	}
	s.run("web-console/apache-kafka", consoleBesideKafka)
}

func consoleBesideKafka(t *c) {
	k := t.cluster()
	defer k.end()
	t.srv = k.add(t.home.Light(), node.Place{ID: 1})
	address, stop := t.startConsole()
	defer stop()
	b, home := tab{t, "http://" + address.Host}, strings.TrimSuffix(address.Path, "/")
	await := func(path string, patterns ...string) (p *webPage) {
		t.soon(func() { p = b.open(home + path).shows(patterns...) })
		return p
	}

	await("/topics").click("Create topic").submit("name", "orders", "partitions", "2").confirm()
	await("/topics", "orders In sync 2 1 0")
	t.fill("orders", 0, 10, time.Now().Add(-time.Hour))
	await("/topics/orders/produce").submit("key", "by-hand", "value", `{"total":42}`, "partition", "1").confirm()
	await("/topics/orders", "Records 11 ", `On disk \d+ B`, "0 Broker 1 1 0 10 10", "1 Broker 1 1 0 1 1")
	t.wantsNot(await("/topics/orders/records?q=v7", "1 match in 11 records", "k7 v7").text, "k6", "by-hand")
	await("/topics/orders/records?by=json&q="+url.QueryEscape("$.total > 40"), "1 match in", "by-hand").
		click("All as JSON lines").shows(`^\{.*"partition":1,"offset":0,.*by-hand.*\}\n\z`)

	await("/topics/orders/config/change?key=retention.ms").submit("value", "2592000000").confirm()
	await("/topics/orders/config", "2592000000 30 d Set for this topic")

	await("/quotas/add").submit("user", "app", "producer_byte_rate", "1MB").confirm()
	await("/quotas", "user app 1 MB/s")
	await("/users/create").submit("name", "app", "password", "secret", "repeat", "secret", "SCRAM-SHA-256", "on").
		shows("user app producer_byte_rate 1 MB/s").confirm()

	t.commit("billing", "orders", 0, 8)
	t.commit("billing", "orders", 1, 1)
	group := await("/group?name=billing", "Lag in records 2 ", "orders 0 8 10 2 1 h")
	t.mustRun("share create packers orders --from earliest")
	t.soon(func() { t.checkAllPages(b, home) }) // the coordinator of the queue may still load
	group.click("Reset offsets").submit("topic", "orders", "partition", "0", "to", "offset", "value", "3").confirm()
	await("/group?name=billing", "Lag in records 7 ", "orders 0 3 10 7")

	await("/topics/orders").click("Delete topic").confirm("confirm", "orders")
	t.soon(func() {
		if p := b.open(home + "/topics/orders"); p.status != http.StatusNotFound {
			t.fatalf("the deleted topic has a page:\n%s", clip(p.text))
		}
	})
}

// pagesBesideKafka has a pattern for each page that the steps of the case do not check.
var pagesBesideKafka = map[string]string{
	"/":                              `Not checked: .*Apache Kafka does not report`,
	"/brokers":                       `Broker 1 Running .* 1 Active controller`,
	"/brokers/1":                     `Kafka release v\d.* orders 0 Leader`,
	"/brokers/1/config":              `advertised\.listeners`,
	"/schemas":                       `No schema registry`,
	"/groups":                        `billing offsets only Empty 0 2 1 h`,
	"/group/rebalances?name=billing": `keeps no history of rebalances`,
	"/queues":                        `packers orders Empty 0 .* 11 1 h`,
	"/queue?name=packers":            `Backlog 11 `,
	"/queue/jobs?name=packers":       `cannot show or move single jobs`,
	"/transactions":                  `No transactions .*No transaction hangs`,
	"/moves":                         `No partition is moving`,
	"/clients":                       `does not count usage`,
	"/users":                         `app 4,096 iterations`,
	"/acls":                          `has no authorizer`,
	"/quotas":                        `user app 1 MB/s`,
	"/audit":                         `No broker sends its audit log`,
	"/deleted-topics":                `keeps no deleted topics`,
}

// checkAllPages accepts a problem on a page only if it names Apache Kafka as the reason.
func (t *c) checkAllPages(b tab, home string) {
	unseen := maps.Clone(pagesBesideKafka)
	for _, p := range b.walk(home + "/") {
		path := strings.TrimPrefix(p.address, home)
		isUnexplained := func(alert string) bool { return !strings.Contains(alert, "Apache Kafka") }
		if slices.ContainsFunc(p.alerts, isUnexplained) || p.status != http.StatusOK && len(p.alerts) == 0 {
			t.fatalf("%s has the status %d and the problems %q", path, p.status, p.alerts)
		}
		t.wantsNot(p.shows(unseen[path]).text, "A client appears here", "UNSUPPORTED_VERSION", "UNKNOWN_SERVER_ERROR")
		delete(unseen, path)
	}
	if len(unseen) > 0 {
		t.fatalf("no link leads to %q", slices.Sorted(maps.Keys(unseen)))
	}
}

// startConsole starts gregor console for the case's server, and returns the address that it prints.
func (t *c) startConsole() (_ *url.URL, stop func()) {
	cmd := exec.Command(t.gregor(), "console", "-b", t.srv.Addr(), "--listen", "127.0.0.1:0", "-o", "json")
	var log strings.Builder
	cmd.Stderr = &log
	out, err := cmd.StdoutPipe()
	t.check(err)
	t.check(cmd.Start())
	stop = func() {
		_ = cmd.Process.Kill() // it may have exited
		_ = cmd.Wait()
		t.log = append(t.log, clip(log.String()))
	}
	var printed struct{ URL string }
	err = json.NewDecoder(out).Decode(&printed)
	address, _ := url.Parse(printed.URL)
	if err != nil || address == nil {
		stop()
		t.fatalf("the console has printed no address: %v", err)
	}
	return address, stop
}
