package objectstest

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/storage/objects"
)

// Op is a kind of call. The names are those of objects.Options.Observe.
type Op string

// The calls that a Fault can name. Put includes PutStream, and Get includes GetAll.
const (
	Any    Op = ""
	Put    Op = "put"
	Get    Op = "get"
	Size   Op = "size"
	Delete Op = "delete"
	List   Op = "list"
	Abort  Op = "abort"
)

// ErrInjected is an error for Fault.Err.
var ErrInjected = errors.New("injected failure of the object store")

// Fault changes the calls whose key or prefix contains the text Key. The first Skip such calls pass. After that, Times
// calls are changed; 0 means all.
type Fault struct {
	Op    Op
	Key   string
	Skip  int
	Times int

	Delay time.Duration // before the call
	// Hang blocks the call until its context ends or until the next Set. After a Set the call goes on.
	Hang bool
	Err  error
	// LoseReply lets the call take effect before it returns Err.
	LoseReply bool
	// FlipBit inverts one bit in the middle of the bytes that a Get returns.
	FlipBit bool
}

// Faulty is an objects.Store that injects faults and counts calls.
type Faulty struct {
	objects.Store

	mu       sync.Mutex
	faults   []Fault
	matched  []int         // per fault
	replaced chan struct{} // closed by Set
	calls    []call
	hanging  int
}

type call struct {
	op   Op
	keys []string
}

func (c call) matches(op Op, text string) bool {
	return (op == Any || op == c.op) && slices.ContainsFunc(c.keys, func(key string) bool { return strings.Contains(key, text) })
}

// NewFaulty wraps a store.
func NewFaulty(s objects.Store) *Faulty {
	return &Faulty{Store: s, replaced: make(chan struct{})}
}

// Set replaces the faults, and releases the calls that hang. The first fault that applies to a call is used.
func (f *Faulty) Set(faults ...Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults, f.matched = faults, make([]int, len(faults))
	close(f.replaced)
	f.replaced = make(chan struct{})
}

// Count returns how many calls have begun whose key or prefix contains the text.
func (f *Faulty) Count(op Op, text string) (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.calls {
		if c.matches(op, text) {
			n++
		}
	}
	return n
}

// Hanging returns how many calls are blocked by Fault.Hang now.
func (f *Faulty) Hanging() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hanging
}

func (f *Faulty) begin(c call) (Fault, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, c)
	for i, fault := range f.faults {
		if !c.matches(fault.Op, fault.Key) {
			continue
		}
		f.matched[i]++
		if n := f.matched[i] - fault.Skip; n > 0 && (fault.Times == 0 || n <= fault.Times) {
			if fault.Hang {
				f.hanging++
			}
			return fault, f.replaced
		}
	}
	return Fault{}, nil
}

// run applies the fault of a call. `do` makes the call, and returns the bytes that it has read.
func (f *Faulty) run(ctx context.Context, op Op, keys []string, do func() ([]byte, error)) error {
	fault, replaced := f.begin(call{op, slices.Clone(keys)})
	if fault.Hang {
		select {
		case <-replaced:
		case <-ctx.Done():
		}
		f.mu.Lock()
		f.hanging--
		f.mu.Unlock()
	}
	if fault.Delay > 0 {
		sleep.For(ctx, fault.Delay)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if fault.Err != nil && !fault.LoseReply {
		return fault.Err
	}
	data, err := do()
	if err != nil {
		return err
	}
	if fault.FlipBit && len(data) > 0 {
		data[len(data)/2] ^= 0x10
	}
	return fault.Err
}

// Put implements objects.Store.
func (f *Faulty) Put(ctx context.Context, key string, body io.ReaderAt, size int64) error {
	return f.run(ctx, Put, []string{key}, func() ([]byte, error) { return nil, f.Store.Put(ctx, key, body, size) })
}

// PutStream implements objects.Store.
func (f *Faulty) PutStream(ctx context.Context, key string, body io.Reader) (size int64, err error) {
	err = f.run(ctx, Put, []string{key}, func() (_ []byte, err error) {
		size, err = f.Store.PutStream(ctx, key, body)
		return nil, err
	})
	return size, err
}

// Get implements objects.Store.
func (f *Faulty) Get(ctx context.Context, key string, from int64, into []byte) error {
	return f.run(ctx, Get, []string{key}, func() ([]byte, error) { return into, f.Store.Get(ctx, key, from, into) })
}

// GetAll implements objects.Store.
func (f *Faulty) GetAll(ctx context.Context, key string, limit int64) (data []byte, err error) {
	err = f.run(ctx, Get, []string{key}, func() (_ []byte, err error) {
		data, err = f.Store.GetAll(ctx, key, limit)
		return data, err
	})
	return data, err
}

// Size implements objects.Store.
func (f *Faulty) Size(ctx context.Context, key string) (size int64, err error) {
	err = f.run(ctx, Size, []string{key}, func() (_ []byte, err error) {
		size, err = f.Store.Size(ctx, key)
		return nil, err
	})
	return size, err
}

// Delete implements objects.Store.
func (f *Faulty) Delete(ctx context.Context, keys ...string) error {
	return f.run(ctx, Delete, keys, func() ([]byte, error) { return nil, f.Store.Delete(ctx, keys...) })
}

// List implements objects.Store.
func (f *Faulty) List(ctx context.Context, prefix string, each func(objects.Object) error) error {
	return f.run(ctx, List, []string{prefix}, func() ([]byte, error) { return nil, f.Store.List(ctx, prefix, each) })
}

// AbortUploads implements objects.Store.
func (f *Faulty) AbortUploads(ctx context.Context, prefix string, before time.Time) (n int, err error) {
	err = f.run(ctx, Abort, []string{prefix}, func() (_ []byte, err error) {
		n, err = f.Store.AbortUploads(ctx, prefix, before)
		return nil, err
	})
	return n, err
}
