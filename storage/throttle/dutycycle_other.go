//go:build !linux && !darwin

package throttle

import "time"

// threadTime returns the elapsed time, because these systems have no precise clock for a thread. Waits then count as work.
func threadTime() time.Duration { return time.Duration(time.Now().UnixNano()) }
