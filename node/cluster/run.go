package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"sync/atomic"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/gregorbroker/gregor/internal/chans"
	"github.com/gregorbroker/gregor/node"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/node/inprocess"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
)

// ending says how a run is asked to end.
type ending int32

const (
	notAsked ending = iota
	withHandOver
	withCluster // a clean stop without a hand-over, because no node remains that could take over
	byCrash
)

// run is what a process would be: one life of a node, from its start to its end.
type run struct {
	member *member
	host   *faultnet.Host
	mount  *faultdisk.Mount
	mute   func()
	cancel context.CancelFunc
	ending atomic.Int32

	ready     chan struct{} // closed when the fields of this group are set
	node      node.Running
	directory ids.DirectoryID // of the metadata log

	done    chan struct{} // closed when the fields of this group are set, and nothing of the run is left
	err     error         // why the run has ended
	stopErr error
}

// launch begins a new run of a node that is down. Callers hold c.changing, or are the only user of c.
func (c *Cluster) launch(m *member) *run {
	ctx, cancel := context.WithCancel(context.Background())
	r := &run{member: m, host: c.network.NewHost(m.ID), mount: faultdisk.NewMount(m.disks), cancel: cancel, ready: make(chan struct{}), done: make(chan struct{})}
	o := node.Options{FS: r.mount, Now: c.clock.of(m), Monotonic: c.clock.now,
		Reserve: r.host.Reserve, Dial: r.host.Dial, Version: c.o.Version, Store: c.o.Store}
	if c.o.OnDial != nil {
		o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			c.o.OnDial()
			return r.host.Dial(ctx, address)
		}
	}
	o.Log, r.mute = c.o.Log.Open(zap.Int("node", m.ID))
	clusterID := c.layout.ClusterID
	m.run.Store(r)
	go func() {
		defer close(r.done)
		err := c.prepare(r, &o, clusterID)
		if err == nil {
			err = r.serve(ctx, o)
		}
		if r.err = inprocess.ErrStopped; err != nil {
			r.err = fmt.Errorf("node %d: %w", m.ID, err)
		}
		cancel()
		r.mute()
		r.host.Close()
		r.mount.Close()
	}()
	return r
}

// prepare completes the options of a run, and formats its new disks.
func (c *Cluster) prepare(r *run, o *node.Options, clusterID string) (err error) {
	defer func() { err = r.unlessAsked(err) }()
	m := r.member
	meta, err := logdir.ReadMeta(r.mount, m.disks[0].Dir())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	joins := m.isController() && meta.DirectoryID.String() != m.FoundingDirectory
	if joins {
		m.outsideQuorum.Store(true)
	}
	props := c.properties(m, joins)
	if o.Config, err = config.Load(props); err != nil {
		return err
	}
	o.Config.Registry.AnyPort = m.ID == 1 && c.o.SchemaRegistry && c.o.RegistryPort != 0 // a reserved port goes to whoever listens first
	o.Warnings = config.Warnings(props)
	if !m.formatted.Load() { // a look at a disk that hangs would keep the node from starting with its other disks
		if err := format.Empty(r.mount, o.Config, clusterID, nil); err != nil {
			return err
		}
		m.formatted.Store(!slices.ContainsFunc(m.disks, func(d *faultdisk.Disk) bool {
			_, err := logdir.ReadMeta(r.mount, d.Dir())
			return err != nil
		}))
	}
	if meta, err = logdir.ReadMeta(r.mount, m.disks[0].Dir()); err != nil {
		return err
	}
	r.directory = meta.DirectoryID
	return inprocess.Share(o)
}

// serve runs the node. It returns an error if the node ends by itself.
func (r *run) serve(ctx context.Context, o node.Options) error {
	if ctx.Err() != nil {
		return inprocess.ErrStopped
	}
	n, err := node.Start(ctx, o)
	if err != nil {
		return r.unlessAsked(err)
	}
	r.node = n
	close(r.ready)
	select {
	case <-n.Failed():
		err = r.unlessAsked(n.Err())
	case <-ctx.Done():
	}
	switch ending(r.ending.Load()) {
	case byCrash:
		n.Kill()
	case withCluster:
		r.stopErr = n.StopWithCluster()
	default:
		r.stopErr = n.Stop()
	}
	return err
}

// unlessAsked replaces the errors that a requested end causes.
func (r *run) unlessAsked(err error) error {
	if err != nil && r.isEnding() {
		return inprocess.ErrStopped
	}
	return err
}

func (r *run) isEnding() bool { return ending(r.ending.Load()) != notAsked }

// hasEnded is also true for a nil run.
func (r *run) hasEnded() bool { return r == nil || chans.IsClosed(r.done) }

// serving returns the node if it has started and is not ending, and otherwise nil.
func (r *run) serving() node.Running {
	if r.hasEnded() || r.isEnding() || !chans.IsClosed(r.ready) || chans.IsClosed(r.node.Failed()) {
		return nil
	}
	return r.node
}

// runs returns the runs that have not ended.
func (c *Cluster) runs() (out []*run) {
	for _, m := range c.all() {
		if r := m.run.Load(); !r.hasEnded() {
			out = append(out, r)
		}
	}
	return out
}

// crash ends the runs at the same instant, and waits until nothing of them is left. The network stops first, so that
// no node can report the end of its disks.
func (c *Cluster) crash(runs []*run) {
	var hosts []*faultnet.Host
	for _, r := range runs {
		r.ending.Store(int32(byCrash))
		hosts = append(hosts, r.host)
	}
	c.network.Freeze(hosts...)
	for _, r := range runs {
		r.mute()
		r.mount.Crash()
	}
	for _, r := range runs {
		r.host.Close()
		r.cancel()
	}
	for _, r := range runs {
		if chans.IsClosed(r.ready) {
			r.node.Kill() // it may be in a clean stop, which would wait for the frozen network
		}
		<-r.done
	}
}

// stop ends the runs cleanly. It crashes those that take too long, and those that are still starting: they have nothing to
// hand over, and may wait for a disk.
func (c *Cluster) stop(runs []*run, how ending) error {
	c.crash(slices.DeleteFunc(slices.Clone(runs), func(r *run) bool { return chans.IsClosed(r.ready) }))
	for _, r := range runs {
		r.ending.CompareAndSwap(int32(notAsked), int32(how))
		r.cancel()
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var errs []error
	for _, r := range runs {
		select {
		case <-r.done:
		case <-ctx.Done():
		}
		if !r.hasEnded() {
			c.crash([]*run{r})
			errs = append(errs, fmt.Errorf("node %d was killed, because it had not stopped after %v", r.member.ID, patience))
		} else if r.stopErr != nil && ending(r.ending.Load()) == byCrash {
			errs = append(errs, fmt.Errorf("node %d was killed during its shutdown: %w", r.member.ID, inprocess.ErrStopped))
		} else if r.stopErr != nil {
			errs = append(errs, fmt.Errorf("node %d has stopped, but not cleanly: %w", r.member.ID, r.stopErr))
		}
	}
	return errors.Join(errs...)
}

// awaitReady waits until all runs serve. It returns at once when one of them fails to start.
func awaitReady(ctx context.Context, runs []*run) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, r := range runs {
		g.Go(func() error {
			select {
			case <-r.ready:
			case <-r.done:
			case <-ctx.Done():
			}
			switch {
			case chans.IsClosed(r.ready):
				return nil
			case r.hasEnded():
				return r.err
			}
			return fmt.Errorf("node %d is still starting: %w", r.member.ID, context.Cause(ctx))
		})
	}
	return g.Wait()
}
