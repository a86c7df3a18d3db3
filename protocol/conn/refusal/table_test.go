package refusal

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

var start = time.Unix(1e9, 0)

func eventOf(r *Reason, address, text string) Event {
	return Event{r, "CLIENTS", extensions.UsageKey{Address: address}, text, Object{}}
}

func TestOnlyRefusalsThatLastAreReported(t *testing.T) {
	var table Table
	now := start
	for range 20 {
		now = now.Add(retryTime + time.Second)
		table.Add(eventOf(TLSFailed, "rare", "x"), now)
		if got := table.Lasting(now); got != nil {
			t.Fatal(got)
		}
	}
	for range 9 {
		table.Add(eventOf(TLSFailed, "steady", "y"), now)
		table.Add(eventOf(Idle, "steady", "y"), now)
	}
	got := table.Lasting(now.Add(retryTime))
	if len(got) != 1 || got[0].Count != 10 || got[0].Error != "y" || fmt.Sprint(got[0].Addresses) != "[steady rare]" {
		t.Errorf("%+v", got)
	}
	if got := table.Lasting(now.Add(retryTime + 1)); got != nil || table.Total(TLSFailed) != 29 {
		t.Errorf("after the end: %v, and a total of %d", got, table.Total(TLSFailed))
	}
}

func TestEachErrorIsLoggedOncePerMinute(t *testing.T) {
	var table Table
	var logged string
	for i, text := range strings.Split("aababcdefg", "") {
		if isLogged, omitted := table.Add(eventOf(LoginFailed, "one", text), start.Add(time.Duration(i)*5*time.Second)); isLogged {
			logged += fmt.Sprint(text, omitted)
		}
	}
	isLogged, omitted := table.Add(eventOf(LoginFailed, "one", "a"), start.Add(logInterval))
	if logged != "a0b1c2d0e0" || !isLogged || omitted != 2 {
		t.Error(logged, isLogged, omitted)
	}
}

func TestAScanIsBoundedAndHidesNoOtherReason(t *testing.T) {
	var table Table
	lines := 0
	for i := range 10 * maxSources {
		if isLogged, _ := table.Add(eventOf(OtherProtocol, fmt.Sprint(i), "x"), start); isLogged {
			lines++
		}
	}
	scan := table.Lasting(start)[0]
	if lines != maxSources+1 || len(scan.Addresses) != maxSources+1 || scan.Count != 10*maxSources || scan.IsHarmful {
		t.Errorf("%d lines for %+v", lines, scan)
	}
	if isLogged, _ := table.Add(eventOf(LoginFailed, "new", "x"), start); !isLogged {
		t.Error("the scan hides a failed login")
	}
	table.Add(eventOf(OtherProtocol, "later", "x"), start.Add(logInterval))
	if n := len(table.byReason[OtherProtocol].bySource); n != 1 {
		t.Errorf("%d addresses are kept after the scan", n)
	}
}

func TestTheManualHasEachReason(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/doctor.md")
	for _, r := range Reasons() {
		if !strings.Contains(string(page), "`"+r.Name+"`") {
			t.Error(r.Name, "is missing", err)
		}
	}
}
