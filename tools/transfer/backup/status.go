package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// Status describes the last complete run of a backup. Its JSON names must not change, because scripts use them.
type Status struct {
	Run        int       `json:"run"`           // 0 if no run is complete
	Time       time.Time `json:"time,omitzero"` // at which it began, or an earlier run whose topics it has carried forward
	AgeSeconds int64     `json:"ageSeconds"`    // -1 if no run is complete
	// Incomplete is the number of runs after it.
	Incomplete int `json:"incomplete"`
}

// ReadStatus finds the newest run that has the named topics, or all, without gaps.
func ReadStatus(ctx context.Context, store *archive.Store, runs, topics []string) (Status, error) {
	for i, name := range runs {
		r, err := store.Run(ctx, name)
		if err != nil && !archive.IsDamage(err) {
			return Status{}, err
		}
		if err != nil || r.HasRecordsOf(topics) != nil {
			continue
		}
		keepTopics(r, topics)
		if len(r.Gaps()) > 0 {
			continue
		}
		saved := r.Time
		for _, t := range r.Topics {
			if !t.Time.IsZero() && t.Time.Before(saved) {
				saved = t.Time
			}
		}
		return Status{archive.RunNumber(name), saved, max(int64(time.Since(saved).Seconds()), 0), i}, nil
	}
	return Status{AgeSeconds: -1, Incomplete: len(runs)}, nil
}

// Age returns AgeSeconds as a duration.
func (s Status) Age() time.Duration { return time.Duration(s.AgeSeconds) * time.Second }

// Check returns an error unless a complete run is at most maxAge old.
func (s Status) Check(maxAge time.Duration) error {
	fix := "check the job that runs gregor backup"
	if s.Incomplete > 0 {
		fix = "'gregor backup list' shows what the later runs are missing"
	}
	switch {
	case s.Run == 0:
		return errors.New("it has no complete run; " + fix)
	case time.Since(s.Time) > maxAge:
		return fmt.Errorf("its last complete run is %v old; %s", s.Age(), fix)
	}
	return nil
}
