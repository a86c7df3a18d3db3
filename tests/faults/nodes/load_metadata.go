package nodes

import (
	"context"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/load"
)

// startMetadata adds partitions all the time, and changes configs, quotas, passwords and ACLs between the faults. No broker
// may return to older metadata.
func startMetadata(r *run) (func() error, error) {
	if err := r.createTopic(r.replicated(load.GrowingTopic, 1)); err != nil {
		return nil, err
	}
	m, err := load.WatchMetadata(r.admin, r.addresses(), appUser, r.stretched(50*time.Millisecond), r.options(r.as(appUser, load.Secret))...)
	r.write(func(ctx context.Context) {
		<-ctx.Done()
		r.report(m.Judge())
	})
	if r.calm = append(r.calm, m.ChangeSettings); r.size.on(login) {
		r.calm = append(r.calm, m.ChangeAccess)
	}
	return nil, err
}
