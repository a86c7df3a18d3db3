package node

import (
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestAGroupCannotFloodTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logged := observer.New(zap.InfoLevel)
		log := zap.New(limitedCore{core, &lineCounts{}}).Named(brokerLogger)
		for minute := 1; minute <= 2; minute++ {
			for range 2 * linesPerSubject {
				log.Info("Rebalance", zap.String("group", "g"))
			}
			lines, notices := logged.FilterMessage("Rebalance").Len(),
				logged.FilterMessageSnippet("Similar lines").Len()
			if lines != minute*linesPerSubject || notices != minute {
				t.Errorf("minute %d: %d lines and %d notices", minute, lines, notices)
			}
			time.Sleep(time.Minute)
		}
	})
}
