package console_test

import (
	"encoding/binary"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/consume"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// runCommand returns the standard output of a command.
func runCommand(t *testing.T, c *gregortest.Cluster, cmd *cobra.Command, input string, args ...string) (string, error) {
	var out strings.Builder
	cmd.SetArgs(args)
	cmd.SetIn(strings.NewReader(input))
	cmd.SetOut(&out)
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	err := cmd.ExecuteContext(cli.WithConnection(t.Context(), connection(t, c, "")))
	return out.String(), err
}

func TestSearchesKeepTheirPeriod(t *testing.T) {
	t.Parallel()
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t", Partitions: 2}}}, "")
	b, records := open(t, c, ""), numberedRecords(200, 2)
	for i, r := range records { // 100 to 171 are on 5 January
		r.Timestamp = recordsEpoch.Add(4*24*time.Hour + time.Duration(i-100)*20*time.Minute)
	}
	writeRecords(t, cl, "t", records...)
	first := b.searched("/topics/t/records?from=2020-01-05&until=2020-01-05").hasValues(counting(100, 149)...).lacks("Older")
	second := b.searched(first.link("Newer")).hasValues(counting(150, 171)...).lacks("Newer")
	b.searched(second.link("Older")).hasValues(counting(100, 149)...).lacks("Older")
	b.searched("/topics/t/records?q=9&from=95").hasValues(counting(190, 199)...).lacks("Older")

	first.has("--from 2020-01-05T00:00:00Z --until 2020-01-06T00:00:00Z")
	printed, err := runCommand(t, c, consume.Command(), "", "t", "--from", "2020-01-05T00:00:00Z", "--until", "2020-01-06T00:00:00Z")
	if got := slices.Sorted(slices.Values(strings.Fields(printed))); err != nil || !slices.Equal(got, counting(100, 171)) {
		t.Errorf("the command prints %q: %v", got, err)
	}
	if _, err := runCommand(t, c, consume.Command(), "", "t", "--from", "2020-01-05", "--until", "2020-01-05"); err == nil || !strings.Contains(err.Error(), "--until 2020-01-06") {
		t.Errorf("one date as both ends: %v", err)
	}
	b.searched("/topics/t/records?from=2020-01-05&until=2020-01-05+00:40").hasValues("100", "101")
	b.get("/topics/t/records?from=2020-01-05+00:40&until=2020-01-05+00:40").is(http.StatusBadRequest)

	// A duration would begin later on the next page.
	next, err := url.Parse(b.records("/topics/t/records?from=10000d").link("Newer"))
	rig.Must(t, err)
	if _, err := time.Parse(time.RFC3339, next.Query().Get("from")); err != nil {
		t.Errorf("the next page is %v", next)
	}
}

func TestTailBeginsAtFromAndCatchesUp(t *testing.T) {
	t.Parallel()
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t", Partitions: 2}}}, "")
	b, records := open(t, c, ""), numberedRecords(100, 2)
	writeRecords(t, cl, "t", records[:20]...)
	b.get("/topics/t/records?live=on&until=1h").is(http.StatusBadRequest).has("has no end")
	address := b.records("/topics/t/records?live=on&from=2020-01-01+00:00:15").has("--from 2020-01-01T00:00:15Z --follow").eventsURL()
	tail := b.listen(address)
	paused, p := tail.until(func(e serverEvent, _ *page) bool { return e.After == "a.a" })
	p.hasValues(counting(19, 15)...)
	tail.resp.Body.Close()

	writeRecords(t, cl, "t", records[20:]...)
	var shown []string
	last, _ := b.listen(address + "&after=" + paused.After).until(func(e serverEvent, p *page) bool {
		shown = append(p.recordRows(5), shown...)
		return slices.Contains(shown, "99")
	})
	if !slices.Equal(shown, counting(99, 20)) || last.Note != "" {
		t.Errorf("after a pause the tail shows %q, and says %q", shown, last.Note)
	}
}

func TestColumnsAndNumbers(t *testing.T) {
	t.Parallel()
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"}}}, "")
	b, long := open(t, c, ""), strings.Repeat("x", 300)
	writeRecords(t, cl, "t", kgo.StringRecord(`{"n":-5,"@type":"=1+1","to":{"city":"`+long+`"},"none":null}`),
		kgo.SliceRecord(binary.BigEndian.AppendUint64(nil, 1_800_000_000_000)))
	list := b.records(web.URL("/topics/t/records", "columns", "n, @type, to.city, none")).has("binary, 8 B").lacks("not decoded")
	_, table := b.download(list.link("All as CSV"))
	for _, want := range []string{`transaction,"n","'@type","to.city","none"`, `,"-5","'=1+1","` + long + `",""`} {
		if !strings.Contains(table, want+"\r\n") {
			t.Errorf("the CSV lacks %s:\n%s", want, table)
		}
	}
}
