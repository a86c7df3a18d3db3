package login

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
)

func TestPasswordIsSaltedOncePerCredential(t *testing.T) {
	var computed atomic.Int64
	salter := keepLatest(func(salt []byte, iterations int) ([]byte, error) {
		computed.Add(1)
		return fmt.Append(nil, string(salt), iterations), nil
	})
	for _, c := range []struct {
		salt       string
		iterations int
	}{{"a", 4096}, {"b", 4096}, {"b", 8192}} {
		var logins sync.WaitGroup
		for range 20 {
			logins.Go(func() {
				got, err := salter([]byte(c.salt), c.iterations)
				if want := fmt.Sprint(c.salt, c.iterations); err != nil || string(got) != want {
					t.Errorf("got %s and %v, want %s", got, err, want)
				}
			})
		}
		logins.Wait()
		if n := computed.Swap(0); n != 1 {
			t.Errorf("%v: 20 logins have salted the password %d times", c, n)
		}
	}
}
