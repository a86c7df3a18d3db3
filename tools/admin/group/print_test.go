package group_test

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

func TestLargeGroupShowsWhatNeedsAttention(t *testing.T) {
	const members, each = 1000, 10
	r := group.LargeReport(t, members, each)
	text := func(all bool) string {
		var out strings.Builder
		if err := command.Table(&out, func(t io.Writer) { cli.PrintGroupReport(r, t, time.Time{}, all) }); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	want := regexp.MustCompile(`MOVES TO\n(0_999\d +- +- +- +- +-\n){10}0_70 +- +m7 +- +new\\n \(250 behind\) +new\\n after its warm-up\n` +
		`0_1 +11 +m0 .*\n0_80 +9 +m8 +new\\n +- +-\n0_0 +- (.*\n)+… 30 of 10000 rows.*\n\nMEMBER.*\nnew\\n .* 0 +1 +1 +-\n(.*\n)+… 30 of 1000 rows.*\n$`)
	if got := text(false); !want.MatchString(got) || strings.Count(got, "\n") > 80 {
		t.Error(got)
	}
	if lines := strings.Count(text(true), "\n"); lines < members*each+members {
		t.Errorf("--all prints %d lines", lines)
	}
}
