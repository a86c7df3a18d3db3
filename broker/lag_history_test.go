package broker

import "testing"

func TestLagHistoryIsBoundedAndBeginsAfterAPause(t *testing.T) {
	var h lagHistory
	for i := range int64(20) {
		groups := map[string][]topicLag{"runs": {{"t", i}}, "paused": {{"t", i}}}
		if i == 17 {
			delete(groups, "paused")
		}
		h.add(lagRound{1000 * i, groups})
	}
	for group, want := range map[string]int64{"runs": keptLagRounds, "paused": 2} {
		got := h.of(group, 20_000, func(string) bool { return true })
		if int64(len(got)) != want || got[0].AgoMs != 1000*want || got[0].Lags["t"] != 20-want {
			t.Errorf("%s has %v, want the last %d", group, got, want)
		}
	}
}
