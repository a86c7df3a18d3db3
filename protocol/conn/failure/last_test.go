package failure

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestTimeoutsReplaceOnlyAnOldAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Last
		began := time.Now()
		l.Record(WithFix(kerr.ClusterAuthorizationFailed))
		l.Record(context.DeadlineExceeded)
		if err := l.ToLog(time.Hour); err == nil || strings.Count(err.Error(), "super.users") != 1 {
			t.Errorf("want the refusal with one fix, got %v", err)
		}
		if err := l.ToLog(0); err != nil {
			t.Errorf("want no second line within a minute, got %v", err)
		}
		time.Sleep(causeLifetime)
		l.Record(context.DeadlineExceeded)
		if s := l.Series(); !errors.Is(s.Err, context.DeadlineExceeded) || !s.Since.Equal(began) {
			t.Errorf("want the timeout, and the time of the first failure, got %v", s)
		}
		l.Record(nil)
		if s := l.Series(); s.Err != nil {
			t.Errorf("want no failure after a success, got %v", s)
		}
	})
}
