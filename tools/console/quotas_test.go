package console_test

import (
	"maps"
	"net/http"
	"testing"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/admin/quota"
)

func testQuotaPages(t *testing.T, c *gregortest.Cluster) {
	b, cl, name, named := open(t, c, "root"), kafkaClient(t, c, "root"), markup, "(default)"
	stored := func(e quota.Entity, want map[string]float64) {
		t.Helper()
		waitUntil(t, "the stored quotas", func() bool {
			quotas, err := quota.Describe(t.Context(), cl, e, true)
			got := map[string]float64{}
			for _, q := range quotas {
				got[q.Key] = q.Value
			}
			return err == nil && maps.Equal(got, want)
		})
	}
	form := b.get("/quotas").has("No quotas").click("Set quotas")
	for want, fields := range map[string][]string{
		"the quota applies to":   {quota.ProducerRate, "1MB"},
		"Either name the user":   {"user", "a", "default-user", "on"},
		"at least one limit":     {"user", "a"},
		"Produce: write a value": {"user", "a", quota.ProducerRate, "-1"},
		"only ACLs have":         {"user", "User:a", quota.ProducerRate, "1MB"},
		"Write an IP address":    {"ip", "localhost", quota.ConnectionRate, "5"},
	} {
		form.submit(fields...).is(http.StatusBadRequest).has(want)
	}
	form.submit("user", name, "default-client-id", "on", quota.ProducerRate, "10MiB", quota.RequestTime, "50").has("Produce not set 10 MiB/s").confirm()
	form.submit("default-user", "on", quota.ConsumerRate, "1234567").confirm()
	form.submit("user", named, quota.ConsumerRate, "2MB").confirm()
	b.get("/quotas").click("Limit connections").submit("ip", "192.0.2.7", quota.ConnectionRate, "20").confirm()
	both := quota.Entity{"user": &name, "client-id": nil}
	stored(both, map[string]float64{quota.ProducerRate: 10 << 20, quota.RequestTime: 50})
	list := b.await("/quotas", "user "+name+" each client id default 10 MiB/s 50%", "each user default 1234567 B/s", "user (default) 2 MB/s", "address 192.0.2.7 20/s")
	b.get("/quotas?user=alice").has("each user default").lacks(name, "192.0.2.7")

	edit := list.inRow(name).click("Change")
	edit.submit(quota.ProducerRate, "10 MiB/s", quota.RequestTime, "50").has("Nothing to do").offersNothing()
	edit.submit(quota.ProducerRate, "1GB").has("Produce 10 MiB/s 1 GB/s", "Request time 50% not set").confirm()
	stored(both, map[string]float64{quota.ProducerRate: 1e9})
	list.inRow("each user").click("Remove").has("Consume 1234567 B/s not set").confirm()
	stored(quota.Entity{"user": nil}, nil)
	stored(quota.Entity{"user": &named}, map[string]float64{quota.ConsumerRate: 2e6})
}
