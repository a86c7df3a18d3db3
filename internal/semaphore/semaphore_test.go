package semaphore

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestWaitersAreServedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, served := New(10), make(chan int64, 4)
		ctx, cancel := context.WithCancel(t.Context())
		ask := func(ctx context.Context, n int64) {
			go func() {
				if s.Acquire(ctx, n) == nil {
					served <- n
				}
			}()
		}
		expect := func(want ...int64) {
			t.Helper()
			synctest.Wait()
			var got []int64
			for len(served) > 0 {
				got = append(got, <-served)
			}
			if !slices.Equal(got, want) {
				t.Fatalf("served %v, want %v", got, want)
			}
		}
		ask(t.Context(), 11)
		expect()
		ask(t.Context(), 6)
		expect(6)
		ask(ctx, 9)
		expect()
		ask(t.Context(), 1)
		expect()
		ask(t.Context(), 8)
		expect()
		if s.TryAcquire(1) {
			t.Fatal("a new caller has passed the waiting ones")
		}
		cancel()
		expect(1)
		s.Release(1)
		expect()
		s.Release(6)
		expect(8)
		if s.TryAcquire(3) || !s.TryAcquire(2) {
			t.Fatal("2 must be free")
		}
	})
}

func TestNoReleaseIsMissed(t *testing.T) {
	const size = 5
	s := New(size)
	var held atomic.Int64
	var callers sync.WaitGroup
	for n := range int64(size) {
		callers.Go(func() {
			for range 5000 {
				if err := s.Acquire(t.Context(), n+1); err != nil || held.Add(n+1) > size {
					t.Errorf("%d are held: %v", held.Load(), err)
				}
				held.Add(-n - 1)
				s.Release(n + 1)
			}
		})
	}
	callers.Wait()
	if !s.TryAcquire(size) {
		t.Fatal("not everything is free")
	}
}

func TestResize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(10)
		s.TryAcquire(6)
		served := make(chan error, 1)
		go func() { served <- s.Acquire(t.Context(), 8) }()
		synctest.Wait()
		s.Resize(4)
		s.Release(1)
		if synctest.Wait(); len(served) > 0 {
			t.Fatal("a caller was served while more than the new size was held")
		}
		s.Release(5)
		if err := <-served; err != nil || s.TryAcquire(1) {
			t.Fatalf("the caller that exceeds the new size must hold everything: %v", err)
		}
		s.Resize(20)
		if !s.TryAcquire(12) || s.TryAcquire(1) {
			t.Error("exactly 12 must be free in the larger size")
		}
	})
}
