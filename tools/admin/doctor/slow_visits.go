package doctor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// The checks make dozens of requests one after the other. Through a saturated link they would take minutes, so they
// prefer the other brokers.

// splitBySpeed separates the brokers whose connection has taken far longer than the quickest one. It keeps the order.
func splitBySpeed(all []*visit) (quick, slow []*visit) {
	least := askTimeout
	for _, v := range all {
		least = min(least, v.connectTime)
	}
	for _, v := range all {
		if v.connectTime > 4*least+2*time.Second {
			slow = append(slow, v)
		} else {
			quick = append(quick, v)
		}
	}
	return quick, slow
}

// avoidSlowBrokers moves the brokers that answer slowly to the end of e.answering. It removes those that the controller
// finds slow too. They get a finding, so that the skipped checks cannot make a cluster look healthy.
func (e *examination) avoidSlowBrokers(ctx context.Context) {
	quick, slow := splitBySpeed(e.answering)
	e.running = slices.Concat(quick, slow)
	if len(slow) == 0 {
		return
	}
	e.answering = quick
	if _, slower := splitBySpeed([]*visit{quick[0], e.first}); slices.Contains(slower, e.first) {
		e.first.nc.Close()
		quick[0].registered = e.first.registered
		e.first = quick[0]
	}
	impaired, err := quick[0].impairments(ctx)
	e.answered(impairedCheck, err)
	for _, v := range slow {
		at := slices.IndexFunc(impaired, func(i extensions.Impairment) bool {
			return int32(i.Broker) == v.broker && (i.Stalls || i.IsSlow())
		})
		if at < 0 {
			e.answering = append(e.answering, v)
			continue
		}
		e.avoided = append(e.avoided, impaired[at])
		e.skip(fmt.Sprintf("settings, groups and clients of broker %d", v.broker), "it responds too slowly")
		if e.search.Silent == nil {
			e.search.Silent = map[string]bool{}
		}
		e.search.Silent[v.address] = true
	}
}
