package console_test

import (
	"context"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/net/html"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/console"
)

// walk follows links, regions and streams from the start addresses, and returns the responses by address. It visits one
// address for each path and set of parameters. It reads a response that is no page only if readsAll is true.
func (b *browser) walk(readsAll bool, start ...string) map[string]string {
	bodies, seen := map[string]string{}, map[string]bool{}
	for todo := slices.Clone(start); len(todo) > 0; todo = todo[1:] {
		u, err := url.Parse(todo[0])
		if err != nil {
			b.t.Fatal(err)
		}
		shape := u.Path + "?" + strings.Join(slices.Sorted(maps.Keys(u.Query())), "&")
		if !strings.HasPrefix(todo[0], "/") || seen[shape] && !slices.Contains(start, todo[0]) || bodies[todo[0]] != "" {
			continue
		}
		seen[shape], bodies[todo[0]] = true, b.bodyOf(todo[0], readsAll)
		root, _ := html.Parse(strings.NewReader(bodies[todo[0]])) // every text is some HTML
		for n := range root.Descendants() {
			for _, key := range []string{"href", "data-load", "data-events"} {
				// Internal topics have the same pages as others.
				if address := attribute(n, key); address != "" && !strings.HasPrefix(address, "/topics/__") {
					todo = append(todo, address)
				}
			}
		}
	}
	return bodies
}

func (b *browser) bodyOf(address string, readsAll bool) string {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, b.base+address, nil) // the caller has parsed the address
	resp, err := b.http.Do(req)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	if !readsAll && !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") {
		return resp.Status
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode == http.StatusInternalServerError {
		b.t.Fatalf("%s: %v\n%s", address, err, body)
	}
	return resp.Status + string(body)
}

// A user may know the addresses of a console without limits, so the console with limits is asked for all of them.
func TestNoPageIgnoresReadOnlyOrHiddenRecords(t *testing.T) {
	t.Parallel()
	const secret, actionForm = "confidential", `class="card action`
	c := startCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "orders", Partitions: 1}},
		Users: []gregortest.User{{Name: "admin", Super: true}}, Properties: map[string]string{"offsets.topic.num.partitions": "1"}})
	cl := kafkaClient(t, c, "admin", kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	record := &kgo.Record{Topic: "orders", Key: []byte(secret), Value: []byte(`{"user":"` + secret + `"}`), Headers: []kgo.RecordHeader{{Key: secret, Value: []byte(secret)}}}
	if err := cl.ProduceSync(t.Context(), record).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := cl.CommitRecords(t.Context(), cl.PollFetches(t.Context()).Records()...); err != nil {
		t.Fatal(err)
	}
	all := open(t, c, "admin").walk(false, "/", "/topics/orders/records?q=user", "/topics/orders/records?live=on", "/audit?topic=orders")
	if !strings.Contains(all["/topics/orders/records"], secret) || !strings.Contains(all["/new-topic"], actionForm) {
		t.Fatalf("the walk has found no record or no action in %v", slices.Sorted(maps.Keys(all)))
	}
	limited := openWith(t, console.Options{Connection: connection(t, c, "admin"), ReadOnly: true, HideRecords: true})
	for address, body := range limited.walk(true, slices.Sorted(maps.Keys(all))...) {
		if strings.Contains(body, secret) || strings.Contains(body, actionForm) {
			t.Errorf("%s shows a record or an action:\n%s", address, body)
		}
		if strings.Contains(all[address], actionForm) {
			limited.post(address).is(http.StatusForbidden)
		}
	}
	t.Logf("%d addresses", len(all))
}
