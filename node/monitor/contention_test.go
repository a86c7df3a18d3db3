package monitor

import (
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

func TestMutexesAreProfiledOnlyDuringRequests(t *testing.T) {
	handler, usual := New(Options{Profiles: true, Logger: zap.NewNop()}).http.Handler, runtime.SetMutexProfileFraction(-1)
	synctest.Test(t, func(t *testing.T) {
		for _, path := range []string{"mutex?seconds=2", "mutex?seconds=4", "block?seconds=2", "mutex"} {
			go func() {
				w := httptest.NewRecorder()
				if handler.ServeHTTP(w, httptest.NewRequest("GET", "/debug/pprof/"+path, nil)); w.Code != http.StatusOK || w.Body.Len() == 0 {
					t.Errorf("%s: %d, %s", path, w.Code, w.Body)
				}
			}()
		}
		time.Sleep(time.Second)
		for i, want := range []int{1, 1, usual} {
			if rate := runtime.SetMutexProfileFraction(-1); rate != want {
				t.Errorf("the rate after %d s is %d, want %d", 2*i+1, rate, want)
			}
			time.Sleep(2 * time.Second)
		}
	})
}
