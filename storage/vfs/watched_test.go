package vfs

import (
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// gated is an FS whose SyncDir and MkdirAll wait until the channel is closed.
type gated struct {
	FS
	open chan struct{}
}

func (g gated) SyncDir(string) error  { <-g.open; return nil }
func (g gated) MkdirAll(string) error { <-g.open; return nil }

func TestWatchedMeasuresPendingOperations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := gated{NewMem(), make(chan struct{})}
		w := Watch(g)
		after := func(seconds int, want Stall) {
			t.Helper()
			got := w.Stall()
			for range seconds {
				if f, err := w.OpenFile("/busy", os.O_RDWR|os.O_CREATE); err == nil { // operations that return hide nothing
					f.Close()
				}
				time.Sleep(time.Second)
				got = w.Stall()
			}
			if got != want {
				t.Fatalf("%+v, want %+v", got, want)
			}
		}
		after(3, Stall{})
		go w.SyncDir("/")
		synctest.Wait()
		after(3, Stall{Slow: 3 * time.Second})
		w.Probe("/probe", true)
		go w.MkdirAll("/a")
		synctest.Wait()
		after(2, Stall{Quick: 2 * time.Second, Slow: 2 * time.Second})
		time.Sleep(time.Hour) // as if the process was paused
		after(0, Stall{Quick: 3 * time.Second, Slow: 3 * time.Second})
		close(g.open)
		synctest.Wait()
		after(0, Stall{})
	})
}
