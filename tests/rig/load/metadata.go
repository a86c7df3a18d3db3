package load

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/history"
)

const (
	DeniedTopic  = "denied"  // does not exist; the access to it is denied and allowed in turn
	GrowingTopic = "growing" // gets more and more partitions
)

// Metadata asks each node again and again for the metadata that it uses: how many partitions a topic has, whether
// clients may access another topic, and some settings. A node may use old metadata, but it must never return to
// older metadata, not even after a restart.
type Metadata struct {
	admin    *kadm.Client
	user     string        // the principal of the clients that ask
	interval time.Duration // between two requests to a node
	wg       sync.WaitGroup
	stop     context.CancelFunc

	settingChanges int // number of calls of ChangeSettings

	mu        sync.Mutex // guards the fields below
	registers []history.RegisterOp
	shown     []map[string]string // the latest number of each setting that a node returned
	requests  [][]history.Access
	changes   []history.Permission
}

// WatchMetadata starts to ask the brokers with the given addresses, as the given user. Each of them must know
// GrowingTopic, with one partition. The client admin makes the changes. Judge must be called, also after an error.
func WatchMetadata(admin *kadm.Client, addrs []string, user string, interval time.Duration, opts ...kgo.Opt) (*Metadata, error) {
	ctx, stop := context.WithCancel(context.Background())
	m := &Metadata{admin: admin, user: user, interval: interval, stop: stop, shown: make([]map[string]string, len(addrs)), requests: make([][]history.Access, len(addrs))}
	now := time.Now().UnixMicro()
	m.registers = []history.RegisterOp{{Register: GrowingTopic, Write: true, Value: "1", Invoked: now, Completed: now, Outcome: history.OK}}
	m.wg.Go(func() { m.addPartitions(ctx) })
	for i, addr := range addrs {
		m.shown[i] = map[string]string{}
		cl, err := kgo.NewClient(append(slices.Clip(opts), kgo.SeedBrokers(addr))...)
		if err != nil {
			return m, err
		}
		m.wg.Go(func() {
			defer cl.Close()
			m.ask(ctx, cl.SeedBrokers()[0], i)
		})
	}
	return m, nil
}

// addPartitions adds a partition to GrowingTopic after every 40 intervals.
func (m *Metadata) addPartitions(ctx context.Context) {
	for count := 2; ctx.Err() == nil; count++ {
		op := history.RegisterOp{Register: GrowingTopic, Write: true, Value: fmt.Sprint(count), Invoked: time.Now().UnixMicro()}
		once, cancel := context.WithTimeout(ctx, 10*time.Second)
		updated, err := m.admin.UpdatePartitions(once, count, GrowingTopic)
		cancel()
		if errors.Join(err, updated.Error()) == nil {
			op.Outcome = history.OK
		}
		op.Completed = time.Now().UnixMicro()
		m.mu.Lock()
		m.registers = append(m.registers, op)
		m.mu.Unlock()
		Pause(ctx, 40*m.interval)
	}
}

// ask sends requests to one node until ctx ends.
func (m *Metadata) ask(ctx context.Context, broker *kgo.Broker, i int) {
	req := kmsg.NewPtrMetadataRequest()
	for _, topic := range []string{GrowingTopic, DeniedTopic} {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &topic
		req.Topics = append(req.Topics, t)
	}
	for ; ctx.Err() == nil; Pause(ctx, m.interval) {
		begin := time.Now().UnixMicro()
		once, cancel := context.WithTimeout(ctx, 5*time.Second)
		r, err := broker.Request(once, req)
		cancel()
		if resp, ok := r.(*kmsg.MetadataResponse); ok && err == nil {
			m.answered(i, begin, resp)
		}
		m.askSettings(ctx, broker, i)
	}
}

func (m *Metadata) answered(i int, begin int64, resp *kmsg.MetadataResponse) {
	end := time.Now().UnixMicro()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range resp.Topics {
		if *t.Topic == DeniedTopic {
			m.requests[i] = append(m.requests[i], history.Access{Principal: clientsOf(i), Allowed: t.ErrorCode != kerr.TopicAuthorizationFailed.Code, Invoked: begin, Completed: end})
		} else {
			m.registers = append(m.registers, history.RegisterOp{Register: GrowingTopic, Value: fmt.Sprint(len(t.Partitions)), View: int32(i + 1), Invoked: begin, Completed: end, Outcome: history.OK})
		}
	}
}

// clientsOf names the clients of a node. Each node applies a change of a permission at its own time.
func clientsOf(i int) string { return fmt.Sprintf("clients of node %d", i+1) }

// ChangeAccess denies the access to DeniedTopic if it is allowed, and allows it if it is denied. It waits until all
// nodes have applied the change. From then on, no node may apply the former rule, not even after a restart.
func (m *Metadata) ChangeAccess() error {
	allow := len(m.changes)/len(m.shown)%2 == 1 // access is allowed at first
	entry := kadm.NewACLs().Topics(DeniedTopic).Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:" + m.user).DenyHosts()
	begin := time.Now().UnixMicro()
	err := Await(Healing, "a change of the ACLs", func(ctx context.Context) error {
		if allow {
			deleted, err := m.admin.DeleteACLs(ctx, entry)
			for _, d := range deleted {
				err = errors.Join(err, d.Err)
			}
			return err
		}
		created, err := m.admin.CreateACLs(ctx, entry)
		for _, c := range created {
			err = errors.Join(err, c.Err)
		}
		return err
	})
	for i := range m.shown {
		if err == nil {
			err = Await(Healing, fmt.Sprintf("node %d to apply the ACLs", i+1), func(context.Context) error { return m.applied(i, allow, begin) })
		}
	}
	return err
}

// applied records the change of a permission if the last answer of the node i shows it.
func (m *Metadata) applied(i int, allow bool, begin int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := m.requests[i]
	if len(all) == 0 || all[len(all)-1].Invoked < begin || all[len(all)-1].Allowed != allow {
		return fmt.Errorf("allowed is still %v", !allow)
	}
	m.changes = append(m.changes, history.Permission{Principal: clientsOf(i), Allow: allow, Invoked: begin, Completed: all[len(all)-1].Completed})
	return nil
}

// Judge ends the requests and returns the violations.
func (m *Metadata) Judge() []history.Violation {
	m.stop()
	m.wg.Wait()
	found := history.CheckRegisters(m.registers)
	for _, requests := range m.requests {
		found = append(found, history.CheckAccess(m.changes, requests, 0)...)
	}
	return found
}
